// varve backup now | list | verify | adopt | drop-branch.
#ifndef VARVE_CLIENT_CLI_TOPICS_BACKUP_COMMANDS_H_
#define VARVE_CLIENT_CLI_TOPICS_BACKUP_COMMANDS_H_

#include "client/cli/core/command_options.h"

namespace varve::cli {

void AddBackupCommands(CLI::App& root, CommandContext& context);

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_TOPICS_BACKUP_COMMANDS_H_
