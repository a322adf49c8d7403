// varve group dead-letters | redrive
#ifndef VARVE_CLIENT_CLI_GROUPS_DEAD_LETTER_COMMANDS_H_
#define VARVE_CLIENT_CLI_GROUPS_DEAD_LETTER_COMMANDS_H_

#include "client/cli/core/command_options.h"

namespace varve::cli {

void AddDeadLetterCommands(CLI::App& group, CommandContext& context);

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_GROUPS_DEAD_LETTER_COMMANDS_H_
