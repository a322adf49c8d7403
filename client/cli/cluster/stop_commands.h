// The commands that prepare the stop of a broker.
#ifndef VARVE_CLIENT_CLI_CLUSTER_STOP_COMMANDS_H_
#define VARVE_CLIENT_CLI_CLUSTER_STOP_COMMANDS_H_

#include "client/cli/core/command_options.h"

namespace varve::cli {

void AddBrokerCanStop(CLI::App& broker, CommandContext& context);
void AddBrokerMaintenance(CLI::App& broker, CommandContext& context);

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_CLUSTER_STOP_COMMANDS_H_
