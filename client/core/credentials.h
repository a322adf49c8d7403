// Credentials: the TLS settings and the login of one Client.
#ifndef VARVE_CLIENT_CORE_CREDENTIALS_H_
#define VARVE_CLIENT_CORE_CREDENTIALS_H_

#include <cstdint>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>

#include "client/net/client_tls.h"
#include "varve/security_options.h"
#include "varve/status.h"

namespace varve::client {

// Thread-safe. Only the password can change.
class Credentials {
 public:
  // Reads the files. INVALID_CONFIG names the cause, and never quotes the password.
  static Result<std::shared_ptr<Credentials>> Create(const SecurityOptions& options);
  // Plaintext, and no login.
  Credentials() = default;

  Status SetPassword(std::string_view password);
  // Grows with each new password.
  [[nodiscard]] uint64_t generation() const;
  // Whether `error` refuses the password of `generation`, and that password has been replaced
  // since. A new call or stream may then succeed.
  [[nodiscard]] bool RefusesReplacedPassword(const Status& error, uint64_t generation) const;
  // The value of the "authorization" header; empty without a user.
  [[nodiscard]] std::string Authorization() const;
  [[nodiscard]] const ClientTls* tls() const { return tls_.get(); }  // null: plaintext
  // TLS_REQUIRED if a password sent to `address` would leave this machine in plaintext.
  [[nodiscard]] Status CheckPasswordRoute(const std::string& address) const;
  // The same for the client's own password, if it has one.
  [[nodiscard]] Status CheckDestination(const std::string& address) const;

 private:
  std::shared_ptr<const ClientTls> tls_;
  std::string user_;
  mutable std::mutex mutex_;
  std::string authorization_;
  uint64_t generation_ = 0;
};

// The retryable error with which a call or stream ends in that case.
Status PreviousPasswordRefused(const std::string& address);

// Whether `address` is a loopback address or a Unix socket.
bool IsLocalAddress(const std::string& address);

// The host:port in an address, which may also have gRPC's form dns:///host:port.
inline std::string_view WithoutResolver(std::string_view address) {
  constexpr std::string_view kDns = "dns:///";
  return address.starts_with(kDns) ? address.substr(kDns.size()) : address;
}

}  // namespace varve::client

#endif  // VARVE_CLIENT_CORE_CREDENTIALS_H_
