// Asks every broker who uses some passwords of a user.
#ifndef VARVE_CLIENT_CLI_SECURITY_PASSWORD_USES_H_
#define VARVE_CLIENT_CLI_SECURITY_PASSWORD_USES_H_

#include <cstdint>
#include <set>
#include <string>
#include <vector>

#include "client/cli/core/command.h"

namespace varve::cli {

// One sentence for each client address and listener, and for each broker that does not say.
std::vector<std::string> DescribePasswordUses(const Client& client, const GlobalOptions& global,
                                              const std::string& user,
                                              const std::set<uint64_t>& credentials);

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_SECURITY_PASSWORD_USES_H_
