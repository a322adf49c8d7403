// What `varve doctor` says about risky settings that an operator has chosen.
#ifndef VARVE_CLIENT_CLI_CLUSTER_SECURITY_NOTES_H_
#define VARVE_CLIENT_CLI_CLUSTER_SECURITY_NOTES_H_

#include <string>
#include <vector>

#include "client/cli/core/command.h"
#include "varve/admin.h"

namespace varve::cli {

// Notes passwords without TLS, weaker external listeners, and ACLs that limit nobody. It asks each
// answering broker.
std::vector<std::string> SecurityNotes(const ClusterStatus& cluster, const GlobalOptions& global);

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_CLUSTER_SECURITY_NOTES_H_
