#include "client/cli/core/command.h"

#include <unistd.h>

#include <algorithm>
#include <cstdlib>
#include <iostream>

#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "client/cli/core/terminal.h"
#include "client/settings/connection_choice.h"
#include "common/base/strings.h"
#include "common/base/text.h"

namespace varve::cli {

CommandEnd EndOfOutput(bool complete) {
  if (complete) AcceptInterrupt();
  return {complete || Interrupted() ? kExitOk : kExitOutputClosed, Status()};
}

Result<Client> Connect(const GlobalOptions& options, LogSink log) {
  ClientOptions client;
  client.client_id = "varve";
  client.request_timeout = TimeoutOf(options);
  // Commands report errors themselves, and without a sink the library would print them again.
  client.log = log ? std::move(log) : [](LogLevel, std::string_view) {};
  const Result<std::vector<std::string>> servers = varve::client::SplitServers(options.server);
  if (!servers.ok()) return servers.status();
  client.bootstrap = *servers;
  // gRPC would log each failed handshake beside the error that names its cause.
  if (options.security.UsesTls()) setenv("GRPC_VERBOSITY", "NONE", 0);
  const bool forwarding = options.forwarding && client.bootstrap.size() == 1;
  SecurityOptions security = options.security;
  if (!security.password_file.empty()) security.password.clear();
  Result<Client> created = Client::Create(std::move(client), security, options.tokens);
  // Kept until the process ends: closing connections in order takes longer than listing topics.
  if (created.ok()) new Client(*created);
  if (created.ok() && forwarding)
    if (Status status = created->AllowForwarding(); !status.ok()) return status;
  return created;
}

std::chrono::milliseconds TimeoutOf(const GlobalOptions& options) {
  return std::max(std::chrono::milliseconds(1),
                  std::chrono::duration_cast<std::chrono::milliseconds>(options.timeout));
}

void Note(const GlobalOptions& options, std::string_view text) {
  if (!options.quiet) WriteErrLine(text);
}

void WarnUnanswered(const GlobalOptions& options, const std::vector<BrokerStatus>& brokers) {
  for (const BrokerStatus& broker : brokers)
    Note(options, "warning: node " + std::to_string(broker.node) + " at " + broker.address +
                      " did not answer: " + std::string(broker.status.message()));
}

Status AskForYes(const std::string& question) {
  const std::string prompt = EscapeText(question) + " Type yes: ";
  WriteErr(prompt);
  // Nobody would answer a question that went only into a file.
  if (!IsTerminal(STDERR_FILENO)) (void)WriteFd(STDIN_FILENO, prompt);
  std::string answer;
  if (!std::getline(std::cin, answer) || answer != "yes")
    return LocalError("nothing was changed: the answer was not yes", 0, "Type yes, or add --yes.");
  return Status();
}

Status ConfirmDeletion(const std::string& question, const std::string& consequence) {
  if (IsTerminal(STDIN_FILENO)) return AskForYes(question);
  return UsageError(consequence + ", and there is no terminal to ask for confirmation",
                    "Add --yes, or preview the change with --dry-run.");
}

Status StoppedAt(const std::string& failed, const std::vector<std::string>& names, bool dry_run,
                 const Status& error) {
  if (names.size() == 1) return error;
  const auto at = names.begin() + (&failed - names.data());
  const std::string before = ShellQuoteAll({names.begin(), at});
  const std::string after = ShellQuoteAll({at + 1, names.end()});
  StatusParts parts = error.parts();
  parts.message += " (";
  if (!before.empty()) parts.message += (dry_run ? "checked: " : "done: ") + before + "; ";
  parts.message += error.outcome() == RequestOutcome::kNotApplied ? "failed: " : "not confirmed: ";
  parts.message += ShellQuote(failed) + (after.empty() ? "" : "; not tried: " + after) + ")";
  if (!dry_run) parts.details.emplace_back("done", before);
  parts.details.emplace_back("failed", ShellQuote(failed));
  parts.details.emplace_back("not_tried", after);
  return Status(std::move(parts));
}

std::string ShellQuote(std::string_view argument) {
  constexpr std::string_view kPlain =
      "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_@%+=:,./-";
  if (!argument.empty() && argument.find_first_not_of(kPlain) == std::string_view::npos)
    return std::string(argument);
  return "'" + absl::StrReplaceAll(ToAbsl(argument), {{"'", "'\\''"}}) + "'";
}

std::string ShellQuoteAll(const std::vector<std::string>& arguments) {
  std::string text;
  for (const std::string& one : arguments) text += (text.empty() ? "" : " ") + ShellQuote(one);
  return text;
}

std::vector<std::string_view> SplitList(std::string_view list) {
  std::vector<std::string_view> parts;
  for (const absl::string_view piece : absl::StrSplit(ToAbsl(list), ',')) {
    std::string_view& part = parts.emplace_back(ToStd(piece));
    while (part.starts_with(' ')) part.remove_prefix(1);
    while (part.ends_with(' ') || part.ends_with('\r')) part.remove_suffix(1);
  }
  return parts;
}

}  // namespace varve::cli
