// The text of the files that brokers, Prometheus and the operator need. Nothing here touches a
// disk.
#ifndef VARVE_CLIENT_CLI_HOSTS_CLUSTER_FILES_H_
#define VARVE_CLIENT_CLI_HOSTS_CLUSTER_FILES_H_

#include <string>
#include <vector>

#include "client/cli/hosts/cluster_secrets.h"
#include "client/cli/hosts/cluster_spec.h"
#include "client/cli/hosts/output_directory.h"

namespace varve::cli {

// The install scripts are the same for every cluster, so no user's text reaches a shell.
std::vector<OutputFile> RenderClusterFiles(const ClusterSpec& spec, const ClusterSecrets& secrets);

// Whether the other files depend on the value that each broker gets for this setting.
bool IsSettingOfHost(const std::string& key);

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_HOSTS_CLUSTER_FILES_H_
