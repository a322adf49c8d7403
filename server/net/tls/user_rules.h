// UserRules: the setting tls.user_rules, which says what user a client certificate names.
#ifndef VARVE_SERVER_NET_TLS_USER_RULES_H_
#define VARVE_SERVER_NET_TLS_USER_RULES_H_

#include <openssl/types.h>

#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"

namespace varve::server {

struct UserRule;

// docs/operations/tls.md describes the syntax. Immutable, and therefore thread-safe.
class UserRules {
 public:
  // Fails with CONFIG_FILE_INVALID, which names the setting, the rule and the cause.
  static absl::StatusOr<UserRules> Parse(std::string_view text, std::string_view setting);

  // The name from the first rule that gives exactly one. Otherwise UNAUTHENTICATED, with a message
  // for the client.
  [[nodiscard]] absl::StatusOr<std::string> UserOf(const X509& certificate) const;

 private:
  std::vector<std::shared_ptr<const UserRule>> rules_;
  std::string setting_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_NET_TLS_USER_RULES_H_
