// How a mirror logs in to its source: its login, and the client's half of SASL.
#ifndef VARVE_SERVER_MIRROR_SOURCE_LOGIN_H_
#define VARVE_SERVER_MIRROR_SOURCE_LOGIN_H_

#include <atomic>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "server/net/streams/connector.h"

namespace varve::server::mirror {

struct SourceLogin {
  std::vector<std::string> servers;  // the only ones that a mirror may name with this login
  std::optional<ClientTls> tls = {};
  std::string mechanism = {};  // empty: no SASL
  std::string user = {};
  std::string secret = {};      // the password or token
  std::string extensions = {};  // of OAUTHBEARER: each is KEY=VALUE and the byte 1
  std::string client_id = "varve-mirror";
  // Set it when the source refuses the login, so that a cached token is replaced. It may be null.
  std::shared_ptr<std::atomic<bool>> refused = {};
};

// The rule for the names of mirrors and of credentials. It keeps a name from being a path.
absl::Status CheckPlainName(std::string_view what, std::string_view name);

// One SASL conversation. `login` must outlive it.
class SaslClient {
 public:
  SaslClient(const SourceLogin& login, std::string nonce);
  [[nodiscard]] std::string First() const;
  // Takes the server's message, and returns the next one, or nothing when the login is complete.
  absl::StatusOr<std::optional<std::string>> Next(std::string_view received);

 private:
  [[nodiscard]] std::string ScramFirstBare() const;
  absl::StatusOr<std::string> ScramFinal(std::string_view server_first);

  const SourceLogin& login_;
  const std::string nonce_;
  std::string expected_final_;  // SCRAM: the server's proof that it knows the password
};

}  // namespace varve::server::mirror

#endif  // VARVE_SERVER_MIRROR_SOURCE_LOGIN_H_
