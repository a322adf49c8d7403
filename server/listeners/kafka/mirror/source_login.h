// How a mirror logs in to its source: the credentials file, and the client's half of SASL.
#ifndef VARVE_SERVER_LISTENERS_KAFKA_MIRROR_SOURCE_LOGIN_H_
#define VARVE_SERVER_LISTENERS_KAFKA_MIRROR_SOURCE_LOGIN_H_

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "common/env/file_system.h"
#include "common/http/http_client.h"
#include "server/net/streams/connector.h"

namespace varve::server::mirror {

struct SourceLogin {
  std::vector<std::string> servers;  // the only ones that a mirror may name with this login
  std::optional<ClientTls> tls = {};
  std::string mechanism = {};  // empty: no SASL
  std::string user = {};
  std::string secret = {};  // the password or token
};

// The rule for the names of mirrors and of credentials. It keeps a name from being a path.
absl::Status CheckPlainName(std::string_view what, std::string_view name);

using HttpClientMaker = std::function<std::unique_ptr<HttpClient>(std::string ca_file)>;
// Reads `directory`/`name`.properties, and gets a token if the mechanism needs one. It blocks.
// Clients see its errors, so they quote nothing from the file but paths and the token's URL.
absl::StatusOr<SourceLogin> LoadSourceLogin(FileSystem& files, const std::string& directory,
                                            const std::string& name,
                                            const HttpClientMaker& make_http);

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

#endif  // VARVE_SERVER_LISTENERS_KAFKA_MIRROR_SOURCE_LOGIN_H_
