// varve doctor --bundle: one JSON file with what a bug report needs.
#ifndef VARVE_CLIENT_CLI_CLUSTER_BUNDLE_H_
#define VARVE_CLIENT_CLI_CLUSTER_BUNDLE_H_

#include <string>

#include "client/cli/core/command.h"

namespace varve::cli {

// Writes whatever the brokers give, and names the rest in the file and on standard error. It fails
// if no broker describes itself, or if `path` exists. "-" is standard output.
// `report` is the output of `varve doctor -o json`.
Status WriteBundle(const GlobalOptions& global, const Client& client, const std::string& path,
                   const Result<std::string>& report);

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_CLUSTER_BUNDLE_H_
