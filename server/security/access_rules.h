// The rules that say whose login is checked, and what a client without one may do. They are pure
// functions of a broker's configuration and of the cluster's state.
#ifndef VARVE_SERVER_SECURITY_ACCESS_RULES_H_
#define VARVE_SERVER_SECURITY_ACCESS_RULES_H_

#include <optional>

#include "server/api/access.h"

namespace varve::server {

// What one broker's configuration says.
struct OwnAccess {
  AuthenticationMode mode = AuthenticationMode::kOff;
  bool anonymous_acls = false;  // security.anonymous_rights is acls.
  bool has_admin_password = false;
  std::optional<bool> plaintext_passwords = {};  // absent: the configuration does not name it
};

// The cluster's settings. Both are absent until the cluster has stored them.
struct ClusterAccess {
  std::optional<AuthenticationMode> mode = {};
  std::optional<bool> plaintext_passwords = {};
  // The cluster is from an earlier release. Until StoredAccess::upgraded, which needs feature level
  // 13, each broker follows its own configuration as one of 0.7.0 does.
  bool from_earlier_release = false;
  bool operator==(const ClusterAccess&) const = default;
};

// What the cluster's security records say.
struct StoredAccess {
  bool has_super_user = false;
  bool upgraded = false;  // There is an AccessUpgradeValue, and the next two are its fields.
  bool unchecked_logins = false;
  bool anonymous_acls = false;
};

// It is aligned so that an atomic of it needs no lock.
struct alignas(4) AccessRules {
  AuthenticationMode mode = AuthenticationMode::kOff;
  // Unless logins are required, a client without one has only the ACLs of ANONYMOUS. If the mode is
  // kOff nevertheless, super users can log in, and all other clients are ANONYMOUS.
  bool anonymous_acls = false;
  bool plaintext_passwords = false;
  bool awaits_upgrade = false;
};

// The result is never weaker than either `own` or `cluster`.
AccessRules AccessRulesOf(const OwnAccess& own, const ClusterAccess& cluster,
                          const StoredAccess& stored);

}  // namespace varve::server

#endif  // VARVE_SERVER_SECURITY_ACCESS_RULES_H_
