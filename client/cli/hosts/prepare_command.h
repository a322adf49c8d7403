// varve cluster prepare
#ifndef VARVE_CLIENT_CLI_HOSTS_PREPARE_COMMAND_H_
#define VARVE_CLIENT_CLI_HOSTS_PREPARE_COMMAND_H_

#include "client/cli/core/command_options.h"

namespace varve::cli {

void AddClusterPrepare(CLI::App& cluster, CommandContext& context);

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_HOSTS_PREPARE_COMMAND_H_
