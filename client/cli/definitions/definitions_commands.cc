// varve definitions import | export
#include <unistd.h>

#include <algorithm>
#include <memory>
#include <utility>

#include "client/cli/core/command_options.h"
#include "client/cli/core/hidden_names.h"
#include "client/cli/core/local_files.h"
#include "client/cli/core/status_json.h"
#include "client/cli/core/terminal.h"
#include "common/base/limits.h"
#include "common/base/table.h"
#include "common/base/text.h"
#include "common/definitions/definitions_export.h"
#include "common/definitions/definitions_import.h"
#include "varve/raw_calls.h"

namespace varve::cli {
namespace {

constexpr size_t kMaxDefinitionsBytes = 256 * limits::kMiB;

struct DefinitionsOptions {
  std::string file;
  std::string virtual_host;
  bool dry_run = false;
  bool yes = false;
  bool regrant = false;
};

class LibraryCalls final : public definitions::ClusterCalls {
 public:
  explicit LibraryCalls(Client client) : client_(std::move(client)) {}

  std::vector<Answer> CallAll(const std::string& method,
                              std::span<const std::string> requests) override {
    const bool creates_users = method.ends_with("/CreateUser");
    const bool alters_users = method.ends_with("/AlterUser");
    const auto has_password = [&](const std::string& bytes) {
      v1::CreateUserRequest creation;
      v1::AlterUserRequest change;
      return (creates_users && creation.ParseFromString(bytes) &&
              (creation.has_password() || creation.has_password_hash())) ||
             (alters_users && change.ParseFromString(bytes) &&
              (change.has_set_password() || change.has_set_password_hash()));
    };
    const RawCalls calls{.method = method,
                         .requests = {requests.begin(), requests.end()},
                         .repeatable = !creates_users,
                         .carry_passwords = std::ranges::any_of(requests, has_password)};
    std::vector<Answer> answers;
    for (Result<std::string>& reply : PerformCalls(client_, calls)) {
      if (reply.ok()) {
        answers.emplace_back(*std::move(reply));
        continue;
      }
      last_error_ = reply.status();
      answers.emplace_back(MakeErrorText(ReasonNamed(last_error_.reason()), last_error_.message()));
    }
    return answers;
  }

  void WarnOfHidden(const DefinitionsOptions& options, std::string_view consequence) const {
    WarnOfHiddenNames(client_, {AclResource::kQueue, AclResource::kExchange},
                      options.virtual_host.empty() ? "*" : options.virtual_host, consequence);
  }

  // The library's advice is kept, because it explains a failure to connect.
  [[nodiscard]] Status ToStatus(const absl::Status& error) const {
    const ErrorInfo& info = InfoOf(ReasonOf(error));
    const bool in_file =
        info.reason == Reason::INVALID_REQUEST || info.reason == Reason::ALREADY_EXISTS;
    const std::string_view advice =
        last_error_.reason() == info.name ? last_error_.advice() : info.advice;
    return Status({.reason = std::string(info.name),
                   .message = std::string(MessageOf(error)),
                   .advice = std::string(in_file ? "Correct the definitions." : advice),
                   .retryable = info.retryable,
                   .outcome = info.outcome == Outcome::NOT_APPLIED ? RequestOutcome::kNotApplied
                                                                   : RequestOutcome::kUnknown});
  }

 private:
  const Client client_;
  Status last_error_;
};

std::string OmissionLine(const definitions::Omission& omission) {
  return StrCat(definitions::Describe(omission.kind, omission.virtual_host, omission.name), ": ",
                EscapeText(omission.reason));
}

std::string RenderImport(const definitions::ImportReport& report, OutputFormat format) {
  if (format != OutputFormat::kTable) return DumpObject(ToJson(report), format);
  Table table({{"KIND"},
               {report.dry_run ? "TO CREATE" : "CREATED", Align::kRight},
               {"EXISTING", Align::kRight},
               {report.dry_run ? "TO CHANGE" : "CHANGED", Align::kRight}});
  for (const definitions::ImportReport::Count& count : report.counts) {
    std::string kind = count.kind;
    std::ranges::replace(kind, '_', ' ');
    table.AddRow({kind, StrCat(count.created), StrCat(count.existing), StrCat(count.changed)});
  }
  std::string text = table.Render(UseColour(STDOUT_FILENO));
  const auto add = [&text](std::string_view title, const std::vector<definitions::Omission>& list) {
    if (!list.empty()) text += StrCat("\n", title, ":\n");
    for (const definitions::Omission& each : list) text += StrCat("  ", OmissionLine(each), "\n");
  };
  add("Not carried over", report.omissions);
  add("Warnings", report.warnings);
  add("Losses", report.losses);
  return text;
}

Status ConfirmImport(const std::vector<definitions::Omission>& losses) {
  for (const definitions::Omission& loss : losses) WriteErrLine(OmissionLine(loss));
  return ConfirmDeletion("Import the definitions?", "the import may take away messages or rights");
}

CommandEnd RunImport(LibraryCalls& calls, const GlobalOptions& global,
                     const DefinitionsOptions& options) {
  Result<std::string> file = ReadSmallFile(options.file, kMaxDefinitionsBytes);
  if (!file.ok()) return file.status();
  Status answer;
  const auto confirm = [&](const std::vector<definitions::Omission>& losses) {
    if (!options.yes) answer = ConfirmImport(losses);
    return answer.ok() ? absl::OkStatus() : MakeErrorText(Reason::CANCELLED, answer.message());
  };
  const absl::StatusOr<definitions::ImportReport> report = definitions::ImportDefinitions(
      calls, *std::move(file), {options.virtual_host, options.dry_run, confirm, options.regrant});
  if (!answer.ok()) return answer;
  if (!report.ok()) return calls.ToStatus(report.status());
  const Status written = WriteOut(RenderImport(*report, global.output));
  if (options.dry_run) calls.WarnOfHidden(options, "the counts may be wrong");
  if (options.dry_run) Note(global, "nothing was changed");
  const auto missing =
      std::ranges::count(report->omissions, false, &definitions::Omission::intended);
  if (missing == 0 || !written.ok()) return written;
  const Status partial(
      {.reason = "INVALID_REQUEST",
       .message = StrCat("the import ", options.dry_run ? "would leave" : "has left", " out ",
                         missing, " of the file's entries, wholly or in part"),
       .advice = "The report says why. Remove them from the file once you have replaced them.",
       .outcome = options.dry_run ? RequestOutcome::kNotApplied : RequestOutcome::kApplied});
  return {kExitPartial, partial};
}

CommandEnd RunExport(LibraryCalls& calls, const GlobalOptions& global,
                     const DefinitionsOptions& options) {
  definitions::DefinitionsExport file(calls, options.virtual_host);
  // Nothing is written before the end, so that a failure leaves no part of a file.
  std::string text;
  for (bool more = true; more;) {
    const absl::StatusOr<bool> appended = file.Append(text);
    if (!appended.ok()) return calls.ToStatus(appended.status());
    more = *appended;
  }
  text = EscapeJson(text);
  const bool to_file = !options.file.empty() && options.file != "-";
  const Status written = to_file ? CreateNewFile(options.file, text, 0600) : WriteOut(text);
  if (!written.ok()) return written;
  for (const auto& omission : file.omissions()) Note(global, OmissionLine(omission));
  return Status();
}

void RunWithCalls(CLI::App& command, CommandContext& context,
                  const std::shared_ptr<DefinitionsOptions>& options,
                  CommandEnd (*action)(LibraryCalls&, const GlobalOptions&,
                                       const DefinitionsOptions&)) {
  const auto run = [options, action](const GlobalOptions& global, const Client& client) {
    LibraryCalls calls(client);
    return action(calls, global, *options);
  };
  SetClientAction(command, context, run);
}

void AddOneHostOption(CLI::App& command, std::string& target, const std::string& description) {
  // An unset shell variable must not select every virtual host.
  const auto check = [](const std::string& name) -> std::string {
    return name.empty() || name == "*" || !IsUtf8(name) ? "it must name a virtual host" : "";
  };
  AddValue(command, "--vhost", "NAME", target, description)->check(check);
}

}  // namespace

void AddDefinitionsCommands(CLI::App& root, CommandContext& context) {
  CLI::App* group =
      root.add_subcommand("definitions", "Import and export RabbitMQ's definitions files");
  group->require_subcommand(1);
  const auto options = std::make_shared<DefinitionsOptions>();

  CLI::App* reader =
      AddCommand(*group, "import",
                 "Create what an export of RabbitMQ 3 or 4 defines, and list what is left out",
                 {"varve definitions import rabbitmq.json --dry-run",
                  "varve definitions import shop.json --vhost shop"});
  reader->add_option("FILE", options->file, "The definitions, or - for standard input")->required();
  AddOneHostOption(*reader, options->virtual_host,
                   "Import only the queues, exchanges, bindings and policies of this virtual host");
  reader->add_flag("--dry-run", options->dry_run,
                   "Show what would be created or lost; change nothing");
  reader->add_flag("--regrant", options->regrant,
                   "Also bring back the users, tags and permissions that were revoked here");
  reader->add_flag("-y,--yes", options->yes, "Do not ask if messages or rights would be lost");
  AddCommonOptions(*reader, context.options, {"table", "json", "jsonl"});
  RunWithCalls(*reader, context, options, RunImport);

  CLI::App* writer =
      AddCommand(*group, "export", "Write the definitions as a file that RabbitMQ can import",
                 {"varve definitions export", "varve definitions export shop.json --vhost shop"});
  writer->add_option("FILE", options->file, "A new file; the default is standard output");
  AddOneHostOption(*writer, options->virtual_host,
                   "Export only this virtual host, without users and permissions");
  AddCommonOptions(*writer, context.options, {});
  RunWithCalls(*writer, context, options, RunExport);
}

}  // namespace varve::cli
