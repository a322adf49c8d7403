// How the rebalancing plan and its progress are printed.
#ifndef VARVE_CLIENT_CLI_CLUSTER_REBALANCE_OUTPUT_H_
#define VARVE_CLIENT_CLI_CLUSTER_REBALANCE_OUTPUT_H_

#include <cstddef>
#include <string>
#include <vector>

#include "client/cli/core/command.h"
#include "varve/placement_admin.h"

namespace varve::cli {

// "1.0 GiB of 4.0 GiB copied, about 3 min left"; empty if the controller knows of no bytes to copy.
std::string RebalanceBytesText(const RebalanceProgress& progress);
// "4 partitions are moving, and 17 are waiting", followed by the bytes.
std::string RebalanceProgressText(const RebalanceProgress& progress);
// An error if the moves cannot finish without the operator: because of a pause or a lack of space.
Status RebalanceObstacle(const RebalanceProgress& progress);
// A table lists at most `shown` moves, and as many pinned partitions.
std::string RenderRebalance(const RebalanceProgress& progress, size_t shown, OutputFormat format,
                            bool bold, const std::vector<std::string>& obstacles = {});

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_CLUSTER_REBALANCE_OUTPUT_H_
