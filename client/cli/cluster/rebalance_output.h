// How the rebalancing plan and its progress are printed.
#ifndef VARVE_CLIENT_CLI_CLUSTER_REBALANCE_OUTPUT_H_
#define VARVE_CLIENT_CLI_CLUSTER_REBALANCE_OUTPUT_H_

#include <cstddef>
#include <string>

#include "client/cli/core/command.h"
#include "varve/placement_admin.h"

namespace varve::cli {

// "1.0 GiB of 4.0 GiB copied, about 3 min left"; empty if the controller knows of no bytes to copy.
std::string RebalanceBytesText(const RebalanceStatus& progress);
// "4 partitions are moving, and 17 are waiting", followed by the bytes.
std::string RebalanceProgressText(const RebalanceStatus& progress);
// An error if the moves cannot finish without the operator: because of a pause or a lack of space.
Status RebalanceObstacle(const RebalanceStatus& progress);
// A table lists at most `shown` moves, and as many pinned partitions.
std::string RenderRebalance(const RebalanceStatus& progress, size_t shown, OutputFormat format,
                            bool bold);

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_CLUSTER_REBALANCE_OUTPUT_H_
