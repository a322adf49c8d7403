// varve definitions import | export
#ifndef VARVE_CLIENT_CLI_DEFINITIONS_DEFINITIONS_COMMANDS_H_
#define VARVE_CLIENT_CLI_DEFINITIONS_DEFINITIONS_COMMANDS_H_

#include "client/cli/core/command_options.h"

namespace varve::cli {

void AddDefinitionsCommands(CLI::App& root, CommandContext& context);

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_DEFINITIONS_DEFINITIONS_COMMANDS_H_
