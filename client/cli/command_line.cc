#include "client/cli/command_line.h"

#include <fcntl.h>
#include <signal.h>
#include <unistd.h>

#include <algorithm>
#include <iterator>
#include <sstream>

#include "client/cli/completion.h"
#include "client/cli/core/arguments.h"
#include "client/cli/core/command_options.h"
#include "client/cli/core/connection_settings.h"
#include "client/cli/core/literal_values.h"
#include "client/cli/core/terminal.h"
#include "client/cli/queues/queue_commands.h"
#include "client/cli/security/security_commands.h"
#include "client/cli/topics/backup_commands.h"
#include "common/base/build_commit.h"

namespace varve::cli {
namespace {

constexpr const char* kDescription =
    "varve: the command-line client for varve clusters.\nData goes to standard output; progress "
    "and errors go to standard error.";
constexpr const char* kFooter =
    "Exit codes: 0 ok, 1 failed, 2 usage, 3 not found, 4 exists already, 5 not allowed,\n"
    "6 unreachable, 7 deadline, 8 partial success, 9 unhealthy (doctor).\n"
    "'varve COMMAND --help' shows options and examples of a command.";

// A command below the root, and the function that adds it and any related ones.
struct CommandGroup {
  std::string_view name;
  void (*add)(CLI::App&, CommandContext&);
};
constexpr CommandGroup kCommandGroups[] = {{"topic", AddTopicCommands},
                                           {"cluster", AddClusterCommands},
                                           {"broker", AddBrokerCommands},
                                           {"doctor", AddDoctorCommand},
                                           {"backup", AddBackupCommands},
                                           {"mirror", AddMirrorCommands},
                                           {"demo", AddDemoCommand},
                                           {"produce", AddProduceCommand},
                                           {"consume", AddConsumeCommand},
                                           {"key", AddKeyCommands},
                                           {"group", AddGroupCommands},
                                           {"txn", AddTransactionCommands},
                                           {"queue", AddQueueCommands},
                                           {"exchange", AddExchangeCommands},
                                           {"vhost", AddVirtualHostCommands},
                                           {"perf", AddPerfCommands},
                                           {"definitions", AddDefinitionsCommands},
                                           {"policy", AddPolicyCommands},
                                           {"user", AddUserCommands},
                                           {"acl", AddAclCommands},
                                           {"quota", AddQuotaCommands},
                                           {"client", AddClientCommands},
                                           {"tls", AddTlsCommands},
                                           {"profile", AddProfileCommands},
                                           {"top", AddTopCommand},
                                           {"completion", AddCompletionCommand},
                                           {"man", AddManCommand}};

// From version 2.5 on, CLI11 wraps the footer, which breaks an example into two commands.
class VerbatimFooterFormatter final : public CLI::Formatter {
 public:
  std::string make_footer(const CLI::App* /*command*/) const override { return ""; }
  std::string make_help(const CLI::App* command, std::string name,
                        CLI::AppFormatMode mode) const override {
    std::string help = Formatter::make_help(command, std::move(name), mode);
    help.erase(help.find_last_not_of('\n') + 1);
    return help + "\n\n" + command->get_footer() + "\n";
  }
};

// The innermost command that the arguments got to, as typed: "varve topic create".
std::string PathOf(const CLI::App& app) {
  std::string path = app.get_name();
  const CLI::App* at = &app;
  while (!at->get_subcommands().empty()) {
    at = at->get_subcommands().front();
    path += " " + at->get_name();
  }
  return path;
}

// Looked for by hand, because it must be known when parsing fails.
bool WantsJson(int argc, const char* const* argv) {
  for (int i = 1; i < argc; ++i) {
    const std::string_view argument = argv[i];
    if (argument == "--") return false;
    if (argument == "-ojson" || argument == "-ojsonl" || argument == "--output=json" ||
        argument == "--output=jsonl")
      return true;
    if ((argument == "-o" || argument == "--output") && i + 1 < argc)
      return std::string_view(argv[i + 1]).starts_with("json");
  }
  return false;
}

void Report(const Status& error, bool json) {
  std::string text = json ? ErrorJson(error) : ErrorText(error);
  if (!json && UseColour(STDERR_FILENO) && text.starts_with("error:"))
    text = "\033[31merror:\033[0m" + text.substr(6);
  WriteErr(text + "\n");
}

}  // namespace

CommandLine::CommandLine(std::string_view first_word)
    : app_(std::make_unique<CLI::App>(kDescription, "varve")) {
  context_.options.server = DefaultServer();
  app_->formatter(std::make_shared<VerbatimFooterFormatter>());
  app_->footer(kFooter);
  app_->set_version_flag("--version",
                         std::string("varve " VARVE_VERSION " (commit ") + BuildCommit() + ")");
  app_->require_subcommand(1);
  AddCommonOptions(*app_, context_.options, {"table", "json", "jsonl"});
  const auto* named = std::ranges::find(kCommandGroups, first_word, &CommandGroup::name);
  for (const CommandGroup& group : kCommandGroups)
    if (named == std::end(kCommandGroups) || named == &group) group.add(*app_, context_);
  ApplyArgumentRules(*app_);
}

CommandLine::~CommandLine() = default;

CommandLine::Parsed CommandLine::Parse(int argc, const char* const* argv) {
  context_.options.command_text = "varve " + ShellQuoteAll({argv + 1, argv + argc});
  const Result<std::vector<std::string>> words = PrepareArguments(*app_, {argv + 1, argv + argc});
  if (!words.ok()) return {.run = false, .exit_code = kExitUsage, .error = words.status()};
  // A repeatable option takes one word, so that names may follow it. If that leaves words over, as
  // in "--partition 1 2", it takes all of them.
  Parsed parsed = ParseWords(*words, false);
  if (parsed.error.ok()) return parsed;
  Parsed greedy = ParseWords(*words, true);
  return greedy.run ? greedy : parsed;
}

CommandLine::Parsed CommandLine::ParseWords(const std::vector<std::string>& words, bool greedy) {
  SetListsGreedy(*app_, greedy);
  std::vector<std::string> reversed(words.rbegin(), words.rend());  // CLI11's order
  // Only a greedy list needs "--" to end it. Once a command has a value, CLI11 would give the words
  // after "--" to the parent command.
  if (!greedy) std::erase(reversed, "--");
  try {
    app_->parse(std::move(reversed));
    return {.run = true};
  } catch (const CLI::Success& help) {  // --help, --version
    std::ostringstream out, err;
    const int code = app_->exit(help, out, err);
    return {.run = false, .exit_code = code, .out = out.str()};
  } catch (const CLI::ParseError& error) {
    return {
        .run = false,
        .exit_code = kExitUsage,
        .error = UsageError(UnprotectMessage(error.what()), "See " + PathOf(*app_) + " --help")};
  }
}

CommandEnd CommandLine::Run() {
  if (context_.uses_cluster) {
    if (Status status = ResolveConnection(context_.options); !status.ok()) return status;
  }
  CommandEnd end = context_.action();
  if (Interrupted() && HasReason(end.error, Reason::CANCELLED))
    return {ExitCodeOfInterrupt(), end.error};
  if (end.exit_code != kExitOk || !CutShortByInterrupt()) return end;
  return {ExitCodeOfInterrupt(), CutShortError()};
}

int VarveMain(int argc, const char* const* argv) {
  // A reader that goes away ends us silently, whatever our parent chose for its own pipes.
  signal(SIGPIPE, SIG_DFL);
  CatchFileSizeLimit();
  // A socket would otherwise take the number of a closed standard stream. The stand-in is open in
  // the wrong direction, so that using the stream still fails.
  for (const int fd : {STDIN_FILENO, STDOUT_FILENO, STDERR_FILENO})
    if (fcntl(fd, F_GETFD) < 0)
      (void)open("/dev/null", O_CLOEXEC | (fd == STDIN_FILENO ? O_WRONLY : O_RDONLY));
  if (argc > 1 && argv[1] == kCompleteCommand) _exit(RunCompletion({argv + 2, argv + argc}));
  const int first_word = argc > 1 && std::string_view(argv[1]) == "-q" ? 2 : 1;
  CommandLine command_line(argc > first_word ? argv[first_word] : "");
  const CommandLine::Parsed parsed = command_line.Parse(argc, argv);
  const bool json = WantsJson(argc, argv);
  if (!parsed.run) {
    if (const Status written = WriteOut(parsed.out); !written.ok()) {
      Report(written, json);
      return ExitCodeOf(written);
    }
    if (!parsed.error.ok()) Report(parsed.error, json);
    return parsed.exit_code;
  }
  const CommandEnd end = command_line.Run();
  if (!end.error.ok()) Report(end.error, json);
  // Nothing is buffered, and what had to end in order has ended: tearing gRPC down would take
  // longer than most commands.
  _exit(end.exit_code);
}

}  // namespace varve::cli
