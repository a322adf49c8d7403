#include "server/security/access_rules.h"

#include <algorithm>

namespace varve::server {

AccessRules AccessRulesOf(const OwnAccess& own, const ClusterAccess& cluster,
                          const StoredAccess& stored) {
  using enum AuthenticationMode;
  AccessRules rules;
  rules.mode = std::max(own.mode, cluster.mode.value_or(kOff));
  rules.plaintext_passwords =
      cluster.plaintext_passwords.value_or(own.plaintext_passwords.value_or(false)) &&
      own.plaintext_passwords.value_or(true);
  rules.awaits_upgrade = cluster.from_earlier_release && !stored.upgraded;
  // A broker with a password is about to create the super user, and must not be open until then.
  const bool secured = stored.has_super_user || stored.anonymous_acls || own.has_admin_password;
  rules.anonymous_acls = own.anonymous_acls || (secured && !rules.awaits_upgrade);
  if (rules.anonymous_acls && !stored.unchecked_logins)
    rules.mode = std::max(rules.mode, kOptional);
  return rules;
}

}  // namespace varve::server
