// What the controller does so that the cluster enforces all users and rights that it stores.
#ifndef VARVE_SERVER_SECURITY_ENFORCEMENT_PLAN_H_
#define VARVE_SERVER_SECURITY_ENFORCEMENT_PLAN_H_

#include <string>
#include <vector>

#include "absl/status/status.h"
#include "server/security/access_rules.h"
#include "server/security/security_changes.h"

namespace varve::server {

// SECURITY_DISABLED unless a cluster with these rules enforces the rights of ordinary users.
absl::Status CheckUsersAreEnforced(const AccessRules& rules);
// SECURITY_DISABLED if the change adds a user, a password, a permission or an ACL that would not be
// enforced, or a deny that the default login of guest would pass. Super users, ACLs that allow
// something to ANONYMOUS, and removals always pass. INVALID_CREDENTIAL for a first super user
// without a password.
absl::Status CheckChangeIsEnforced(const AccessRules& rules, const SecurityData& data,
                                   const SecurityChange& change);

// Unless logins are required, AMQP and HTTP take RabbitMQ's default login for none, so the rights
// of a stored user with that login do not apply there. INVALID_CONFIG if there is such a user.
// Derives a key if the user guest exists.
absl::Status CheckNoUserHasDefaultLogin(const SecurityData& data);

// Whether ANONYMOUS has all the ACLs that an upgrade can write.
bool HasAclsOfUpgrade(const SecurityData& data);
// Whether some ACL allows something to clients without a login.
bool AllowsAnonymousAnything(const SecurityData& data);

struct AccessUpgrade {
  std::vector<SecurityRecord> records;  // never empty
  std::string summary;  // for the log; empty if the clients keep the rights that they had
};
// The records that keep the clients of a cluster running when it reaches feature level 13. The
// arguments are the safest values among its brokers.
AccessUpgrade PlanAccessUpgrade(const SecurityData& data, AuthenticationMode mode,
                                bool anonymous_acls, WallTime now);

}  // namespace varve::server

#endif  // VARVE_SERVER_SECURITY_ENFORCEMENT_PLAN_H_
