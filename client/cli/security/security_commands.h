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
  command.callback([&context, options, action] {
    context.action = [&context, options, action]() -> CommandEnd {
      const Result<Client> client = Connect(context.options);
      if (!client.ok()) return client.status();
      SecurityAdmin admin(*client);
      return action(admin, context.options, *options);
    };
  });
}

// Makes `command` run `action`, which needs no cluster.
template <class Options>
void RunLocally(CLI::App& command, CommandContext& context, std::shared_ptr<Options> options,
                CommandEnd (*action)(const GlobalOptions&, const Options&)) {
  command.callback([&context, options, action] {
    context.uses_cluster = false;
    context.action = [&context, options, action] { return action(context.options, *options); };
  });
}

// Ends a deletion that found nothing to delete, with the exit code for "not found".
inline CommandEnd NothingMatched(std::string what, std::string advice) {
  return {kExitNotFound, Status({.reason = "NO_MATCH",
                                 .message = std::move(what),
                                 .advice = std::move(advice),
                                 .retryable = false,
                                 .outcome = RequestOutcome::kNotApplied})};
}

// Warns of what may be a misspelled name: ACLs and quotas do not require their user to exist.
void WarnIfUnknownUser(SecurityAdmin& admin, const GlobalOptions& global, const std::string& user);

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_SECURITY_SECURITY_COMMANDS_H_
