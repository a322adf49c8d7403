// varve mirror: copies topics from another cluster.
#ifndef VARVE_CLIENT_CLI_MIRROR_MIRROR_COMMANDS_H_
#define VARVE_CLIENT_CLI_MIRROR_MIRROR_COMMANDS_H_

#include "client/cli/core/command_options.h"

namespace varve::cli {

void AddMirrorCommands(CLI::App& root, CommandContext& context);

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_MIRROR_MIRROR_COMMANDS_H_
