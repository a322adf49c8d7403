// Credentials: the TLS settings and the login of one Client.
#ifndef VARVE_CLIENT_CORE_CREDENTIALS_H_
#define VARVE_CLIENT_CORE_CREDENTIALS_H_

#include <cstdint>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>

#include "client/net/client_tls.h"
#include "common/env/clock.h"
#include "varve/security_options.h"
#include "varve/status.h"
#include "varve/token_options.h"

namespace varve::client {

class TokenSource;

// Thread-safe. Only the password and the token can change.
class Credentials {
 public:
  // Reads the files. INVALID_CONFIG names the cause, and never quotes the password.
  static Result<std::shared_ptr<Credentials>> Create(const SecurityOptions& options);
  // Plaintext, and no login.
  Credentials() = default;

  Status SetPassword(std::string_view password);
  // Makes a token the login, and waits for the first one. Call it before the object is shared.
  Status UseTokens(const TokenOptions& options);
  [[nodiscard]] TokenSource* token_source() const { return token_source_.get(); }  // may be null
  // Blocks. The old token stays in use if it fails. For one thread at a time, like next_renewal.
  Status RenewToken();
  [[nodiscard]] MonoTime next_renewal() const { return next_renewal_; }
  // The outcome of the last RenewToken.
  [[nodiscard]] Status renewal_status() const;
  // Grows with each new password or token.
  [[nodiscard]] uint64_t generation() const;
  // Whether `error` refuses the password of `generation`, and that password has been replaced
  // since, also in the password file. A new call or stream may then succeed.
  [[nodiscard]] bool RefusesReplacedPassword(const Status& error, uint64_t generation) const;
  // The value of the "authorization" header; empty without a login.
  [[nodiscard]] std::string Authorization() const;
  [[nodiscard]] const ClientTls* tls() const { return tls_.get(); }  // null: plaintext
  // TLS_REQUIRED if a password sent to `address` would leave this machine in plaintext.
  [[nodiscard]] Status CheckPasswordRoute(const std::string& address) const;
  // The same for the client's own password, if it has one.
  [[nodiscard]] Status CheckDestination(const std::string& address) const;

 private:
  Status UsePasswordFile(const std::string& path);
  // Keeps the previous password unless the file has a new and valid one.
  void RereadPasswordFile() const;
  // Requires mutex_.
  void SetAuthorization(std::string header) const;

  std::shared_ptr<const ClientTls> tls_;
  std::string user_;
  std::string password_file_;  // empty if there is none, or if it can be read only once
  mutable std::mutex mutex_;
  mutable std::string password_in_file_;  // when it was last read
  mutable std::string authorization_;
  mutable uint64_t generation_ = 0;
  Status renewal_status_;
  std::shared_ptr<TokenSource> token_source_;
  MonoTime next_renewal_;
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
