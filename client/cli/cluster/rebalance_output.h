// How the rebalancing plan and its progress are printed.
#ifndef VARVE_CLIENT_CLI_CLUSTER_REBALANCE_OUTPUT_H_
#define VARVE_CLIENT_CLI_CLUSTER_REBALANCE_OUTPUT_H_

#include <cstddef>
#include <string>

#include "client/cli/core/command.h"
#include "varve/placement_admin.h"

namespace varve::cli {

// "4 partitions are moving, and 17 are waiting".
std::string RebalanceProgressText(const RebalanceStatus& status);
// A table lists at most `shown` moves, and as many pinned partitions.
std::string RenderRebalance(const RebalanceStatus& status, size_t shown, OutputFormat format,
                            bool bold);

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_CLUSTER_REBALANCE_OUTPUT_H_
