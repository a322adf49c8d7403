// The commands about rebalancing.
#ifndef VARVE_CLIENT_CLI_CLUSTER_REBALANCE_COMMANDS_H_
#define VARVE_CLIENT_CLI_CLUSTER_REBALANCE_COMMANDS_H_

#include "client/cli/core/command_options.h"

namespace varve::cli {

void AddClusterRebalance(CLI::App& cluster, CommandContext& context);
void AddPartitionPins(CLI::App& partition, CommandContext& context);

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_CLUSTER_REBALANCE_COMMANDS_H_
