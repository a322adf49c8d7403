// What the command line knows and says about clients without a login.
#ifndef VARVE_CLIENT_CLI_CORE_ANONYMOUS_RIGHTS_H_
#define VARVE_CLIENT_CLI_CORE_ANONYMOUS_RIGHTS_H_

#include <string>

#include "client/cli/core/command.h"
#include "varve/security_admin.h"

namespace varve::cli {

// The user that stands for such clients in ACLs and quotas.
inline constexpr char kAnonymousAclUser[] = "ANONYMOUS";
inline constexpr char kAclsDoNotLimitAnonymous[] =
    "ACLs do not limit clients without a login until the cluster has a super user and feature "
    "level 13";

struct AnonymousAccess {
  std::string authentication;  // "off", "optional" or "required", on the caller's listener
  std::string rights;          // "all", "acls" or "none", on the main listeners
};
// Asks any broker. The texts are empty if it does not answer.
AnonymousAccess AskAnonymousAccess(const Result<Client>& client);

// Whether the ACL reads as a limit on clients without a login.
inline bool SeemsToLimitAnonymous(const AclEntry& acl) {
  return acl.user == kAnonymousAclUser || (acl.user == "*" && acl.deny);
}

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_CORE_ANONYMOUS_RIGHTS_H_
