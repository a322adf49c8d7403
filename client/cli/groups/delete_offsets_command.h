// varve group delete-offsets
#ifndef VARVE_CLIENT_CLI_GROUPS_DELETE_OFFSETS_COMMAND_H_
#define VARVE_CLIENT_CLI_GROUPS_DELETE_OFFSETS_COMMAND_H_

#include "client/cli/core/command_options.h"

namespace varve::cli {

void AddDeleteOffsetsCommand(CLI::App& group, CommandContext& context);

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_GROUPS_DELETE_OFFSETS_COMMAND_H_
