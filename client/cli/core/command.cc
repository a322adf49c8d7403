#include "client/cli/core/command.h"

#include <unistd.h>

#include <algorithm>
#include <cstdlib>
#include <iostream>

#include "client/cli/core/terminal.h"
#include "common/base/text.h"

namespace varve::cli {

Result<Client> Connect(const GlobalOptions& options) {
  ClientOptions client;
  client.client_id = "varve";
  client.request_timeout = TimeoutOf(options);
  client.bootstrap.clear();
  std::string_view rest = options.server;
  while (true) {
    const size_t comma = rest.find(',');
    std::string_view address = rest.substr(0, comma);
    while (address.starts_with(' ')) address.remove_prefix(1);
    while (address.ends_with(' ') || address.ends_with('\r')) address.remove_suffix(1);
    // gRPC's own forms, such as dns:///host:port, are passed on.
    if (const size_t scheme = address.find("://"); scheme != std::string_view::npos &&
                                                   !address.starts_with("dns:") &&
                                                   !address.starts_with("unix:")) {
      return UsageError("the server address " + QuoteText(address) + " is a URL",
                        "Write host:port, without " + std::string(address.substr(0, scheme + 3)));
    }
    client.bootstrap.emplace_back(address);
    if (comma == std::string_view::npos) break;
    rest.remove_prefix(comma + 1);
  }
  // gRPC would log each failed handshake beside the error that names its cause.
  if (options.security.UsesTls()) setenv("GRPC_VERBOSITY", "NONE", 0);
  Result<Client> created = Client::Create(std::move(client), options.security, options.tokens);
  // Kept until the process ends: closing connections in order takes longer than listing topics.
  if (created.ok()) new Client(*created);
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

Status ConfirmDeletion(const std::string& question, const std::string& consequence) {
  if (!IsTerminal(STDIN_FILENO))
    return UsageError(consequence + ", and there is no terminal to ask for confirmation",
                      "Add --yes, or preview the deletion with --dry-run.");
  WriteErr(EscapeText(question) + " Type yes: ");
  std::string answer;
  if (!std::getline(std::cin, answer) || answer != "yes")
    return LocalError("nothing was deleted: the answer was not yes", 0, "Type yes, or add --yes.");
  return Status();
}

std::string ShellQuote(std::string_view argument) {
  constexpr std::string_view kPlain =
      "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_@%+=:,./-";
  if (!argument.empty() && argument.find_first_not_of(kPlain) == std::string_view::npos)
    return std::string(argument);
  std::string out = "'";
  for (char c : argument) {
    if (c == '\'') {
      out += "'\\''";
    } else {
      out += c;
    }
  }
  return out + "'";
}

}  // namespace varve::cli
