// varve backup now | list | verify | adopt | drop-branch.
#ifndef VARVE_CLIENT_CLI_TOPICS_BACKUP_COMMANDS_H_
#define VARVE_CLIENT_CLI_TOPICS_BACKUP_COMMANDS_H_

#include "client/cli/core/columns.h"
#include "client/cli/core/command_options.h"
#include "varve/backup_admin.h"

namespace varve::cli {

void AddBackupCommands(CLI::App& root, CommandContext& context);

// The value of --point; 0 if the option is not given.
Result<int64_t> ParsePoint(const std::string& point);
// For calls that take as long as their data does. An unreachable cluster is reported in the usual
// time.
Result<Client> ConnectPatiently(GlobalOptions global);
// The first columns of each command that shows a restore point.
Row RestorePointRow(const RestorePoint& point, bool complete);

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_TOPICS_BACKUP_COMMANDS_H_
