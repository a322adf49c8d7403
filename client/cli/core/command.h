// What the commands share: options that every one has, and how they end.
#ifndef VARVE_CLIENT_CLI_CORE_COMMAND_H_
#define VARVE_CLIENT_CLI_CORE_COMMAND_H_

#include <unistd.h>

#include <chrono>
#include <functional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "client/cli/core/cli_error.h"
#include "client/cli/core/terminal.h"
#include "varve/client.h"
#include "varve/cluster_status.h"
#include "varve/status.h"

namespace varve::cli {

enum class OutputFormat { kTable, kJson, kJsonLines };

struct GlobalOptions {
  std::string server = "localhost:9640";  // host:port, several with commas
  std::chrono::nanoseconds timeout = std::chrono::seconds(10);
  bool timeout_given = false;
  OutputFormat output = OutputFormat::kTable;
  bool quiet = false;
  // As the flags give them, until ResolveConnection completes `server` and `security`.
  bool server_given = false;
  SecurityOptions security;
  std::string password_file;
  std::string profile;
  TokenOptions tokens = {};
  std::string virtual_host = "/";  // of the commands below `varve queue`
  // The arguments as given, quoted for a shell: reports repeat them.
  std::string command_text = {};
  bool forwarding = true;  // as Client::AllowForwarding, if `server` is a single address
};

// How a command ended: an exit code, and an error to report unless it is OK.
struct CommandEnd {
  CommandEnd() = default;
  // NOLINTNEXTLINE(google-explicit-constructor): `return status;` ends a command
  CommandEnd(Status why) : exit_code(ExitCodeOf(why)), error(std::move(why)) {}
  CommandEnd(int code, Status why) : exit_code(code), error(std::move(why)) {}

  int exit_code = kExitOk;
  Status error;
};

// The end of a command that prints until it is done, is interrupted or loses its reader, and has
// met no error. `complete`: it has reached its end, or has none.
CommandEnd EndOfOutput(bool complete);

struct CommandContext {
  GlobalOptions options;
  std::function<CommandEnd()> action;  // of the command that was named
  bool uses_cluster = true;            // false: the command needs no server, login or profile
};

// A client for the chosen brokers, whose connections last as long as the process. Contacts nobody
// yet. The library's messages go to `log`, and are dropped without one.
Result<Client> Connect(const GlobalOptions& options, LogSink log = {});
std::chrono::milliseconds TimeoutOf(const GlobalOptions& options);

// A line of progress or a summary on standard error, unless --quiet.
void Note(const GlobalOptions& options, std::string_view text);
// Prints `items` with `render`, or the note `if_empty` in place of a table without rows.
template <class Items>
Status PrintList(const GlobalOptions& options, const Items& items,
                 std::string (*render)(const Items&, OutputFormat, bool),
                 std::string_view if_empty) {
  if (!items.empty() || options.output != OutputFormat::kTable)
    return WriteOut(render(items, options.output, UseColour(STDOUT_FILENO)));
  Note(options, if_empty);
  return Status();
}

// One warning for each broker that did not answer, unless --quiet.
void WarnUnanswered(const GlobalOptions& options, const std::vector<BrokerStatus>& brokers);
// Asks `question` on the terminal and requires "yes".
Status AskForYes(const std::string& question);
// The same, but without a terminal it fails with a usage error that names the `consequence`.
Status ConfirmDeletion(const std::string& question, const std::string& consequence);

// For a command that takes several `names` and stops at the first failure. Adds to the error which
// names are done and which were not tried. `failed` must refer to an element of `names`.
Status StoppedAt(const std::string& failed, const std::vector<std::string>& names, bool dry_run,
                 const Status& error);

// Quotes an argument for a shell where needed.
std::string ShellQuote(std::string_view argument);
// The same for several, with spaces between them.
std::string ShellQuoteAll(const std::vector<std::string>& arguments);

// The parts between the commas of `list`, without the spaces around them.
std::vector<std::string_view> SplitList(std::string_view list);

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_CORE_COMMAND_H_
