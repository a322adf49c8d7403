// What `varve doctor` says about risky settings that an operator has chosen.
#ifndef VARVE_CLIENT_CLI_CLUSTER_SECURITY_NOTES_H_
#define VARVE_CLIENT_CLI_CLUSTER_SECURITY_NOTES_H_

#include <string>
#include <vector>

#include "client/cli/core/command.h"
#include "varve/admin.h"

namespace varve::cli {

// Asks each answering broker who can get in, and returns lines that begin with "warning:" or
// "note:". They leave the cluster healthy, because brokers must differ while a rolling restart
// secures them.
std::vector<std::string> SecurityNotes(const ClusterStatus& cluster, const Client& client);

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_CLUSTER_SECURITY_NOTES_H_
