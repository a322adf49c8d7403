// varve topic restore, and varve queue restore.
#ifndef VARVE_CLIENT_CLI_TOPICS_RESTORE_COMMANDS_H_
#define VARVE_CLIENT_CLI_TOPICS_RESTORE_COMMANDS_H_

#include "client/cli/core/command_options.h"

namespace varve::cli {

void AddTopicRestore(CLI::App& topic, CommandContext& context);
void AddQueueRestore(CLI::App& queue, CommandContext& context);

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_TOPICS_RESTORE_COMMANDS_H_
