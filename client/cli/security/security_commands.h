// The commands that set up and administer security.
#ifndef VARVE_CLIENT_CLI_SECURITY_SECURITY_COMMANDS_H_
#define VARVE_CLIENT_CLI_SECURITY_SECURITY_COMMANDS_H_

#include <memory>
#include <string>
#include <utility>

#include "client/cli/core/command_options.h"
#include "varve/security_admin.h"

namespace varve::cli {

void AddUserCommands(CLI::App& root, CommandContext& context);
void AddAclCommands(CLI::App& root, CommandContext& context);
void AddQuotaCommands(CLI::App& root, CommandContext& context);
void AddClientCommands(CLI::App& root, CommandContext& context);
void AddTlsCommands(CLI::App& root, CommandContext& context);
void AddProfileCommands(CLI::App& root, CommandContext& context);

// Adds the common options to `command`, and makes it connect and run `action`.
template <class Options>
void RunWithSecurityAdmin(CLI::App& command, CommandContext& context,
                          std::shared_ptr<Options> options,
                          CommandEnd (*action)(SecurityAdmin&, const GlobalOptions&,
                                               const Options&)) {
  AddCommonOptions(command, context.options, {"table", "json", "jsonl"});
  const auto run = [options, action](const GlobalOptions& global, const Client& client) {
    SecurityAdmin admin(client);
    return action(admin, global, *options);
  };
  SetClientAction(command, context, run);
}

// Ends a deletion that found nothing to delete, with the exit code for "not found".
inline CommandEnd NothingMatched(std::string what, std::string advice) {
  return {kExitNotFound, RefusalError("NO_MATCH", std::move(what), std::move(advice))};
}

// Warns of what may be a misspelled name: ACLs and quotas do not require their user to exist.
void WarnIfUnknownUser(SecurityAdmin& admin, const GlobalOptions& global, const std::string& user);

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_SECURITY_SECURITY_COMMANDS_H_
