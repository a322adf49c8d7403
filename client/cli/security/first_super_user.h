// What a command says before and after it makes the first super user of a cluster.
#ifndef VARVE_CLIENT_CLI_SECURITY_FIRST_SUPER_USER_H_
#define VARVE_CLIENT_CLI_SECURITY_FIRST_SUPER_USER_H_

#include <string>

#include "client/cli/core/command.h"
#include "varve/security_admin.h"

namespace varve::cli {

// Call it before a user becomes a super user. If clients without a login still have every right,
// it asks on a terminal, unless `yes` is set. It returns what to note after the change, or nothing.
Result<std::string> ConfirmFirstSuperUser(SecurityAdmin& admin, const GlobalOptions& global,
                                          bool yes);

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_SECURITY_FIRST_SUPER_USER_H_
