// varve client list | close

#include <algorithm>
#include <functional>

#include "absl/strings/numbers.h"
#include "client/cli/core/cluster_output.h"
#include "client/cli/core/columns.h"
#include "client/cli/queues/queue_commands.h"
#include "client/cli/security/security_commands.h"
#include "common/base/strings.h"
#include "common/base/text.h"

namespace varve::cli {
namespace {

struct ClientCommandOptions {
  std::string user;
  std::string protocol;
  std::string virtual_host;
  std::string sort;
  std::string id;
  bool dry_run = false;
  bool throttled = false;
};

struct ListedConnection : ConnectionDescription {
  std::vector<const ThrottledClient*> throttled = {};
};

std::string ConnectionId(const ConnectionDescription& one) {
  return std::to_string(one.node) + "-" + std::to_string(one.id);
}

// "external_kafka" serves "kafka".
std::string ConnectionProtocol(const ConnectionDescription& one) {
  return one.listener.substr(one.listener.find('_') + 1);
}

Json ThrottleJson(const ThrottledClient* client) {
  return {{"node", client->node},
          {"quota", client->quota},
          {"quota_bytes_per_second", client->quota_bytes_per_second},
          {"delay_ms", client->delay_ms}};
}

// "produce 24 s", for the quota with the longest delay.
std::string ThrottleText(const ListedConnection& one) {
  if (one.throttled.empty()) return "-";
  const ThrottledClient* longest = std::ranges::max(one.throttled, {}, &ThrottledClient::delay_ms);
  return longest->quota + " " + AgeText(longest->delay_ms);
}

Row ConnectionRow(const ListedConnection& one) {
  const bool in_host = !one.virtual_host.empty() && one.virtual_host != "/";
  return {{"id", "ID", ConnectionId(one)},
          {"protocol", ConnectionProtocol(one)},
          {"node", one.node},
          {"listener", "LISTENER", ShownAs(one.listener, one.listener + (one.tls ? "+tls" : ""))},
          {"user", "USER", NullIfEmpty(one.user)},
          {"address", "ADDRESS", one.address},
          {"tls", one.tls},
          {"age_ms", "AGE", AgeCell(one.age_ms)},
          {"received_bytes", one.received_bytes},
          {"sent_bytes", one.sent_bytes},
          {"received_bytes_per_second", "IN", ByteRateCell(one.received_bytes_per_second)},
          {"sent_bytes_per_second", "OUT", ByteRateCell(one.sent_bytes_per_second)},
          {"memory_bytes", "MEMORY", SizeCell(one.memory_bytes)},
          {"virtual_host", "VHOST", NullIfEmpty(one.virtual_host), NeededIf{in_host}},
          {"throttled",
           "THROTTLED",
           {EachAsJson(one.throttled, ThrottleJson), ThrottleText(one)},
           NeededIf{!one.throttled.empty()}},
          {"client_name", "CLIENT", NullIfEmpty(one.client_name)}};
}

// Such a client opens a connection for each request, or has given up.
void NoteThrottledWithoutConnection(const GlobalOptions& global,
                                    const ClientCommandOptions& options,
                                    const ThrottledClient& client) {
  if ((!options.user.empty() && client.user != options.user) || !options.virtual_host.empty() ||
      (!options.protocol.empty() && client.protocol != options.protocol))
    return;
  Note(global, StrCat("user ", QuoteText(client.user), " with client id ",
                      QuoteText(client.client_id), " (", client.protocol, " from ", client.address,
                      ") is not connected now; its ", client.quota, " quota on broker ",
                      client.node, " has delayed it by ", AgeText(client.delay_ms)));
}

CommandEnd RunClientList(SecurityAdmin& admin, const GlobalOptions& global,
                         const ClientCommandOptions& options) {
  const Result<ConnectionSurvey> survey = admin.ListConnections();
  if (!survey.ok()) return survey.status();
  WarnUnanswered(global, survey->unanswered);
  std::vector<ListedConnection> listed;
  listed.reserve(survey->connections.size());
  for (const ConnectionDescription& one : survey->connections) listed.push_back({one});
  for (const ThrottledClient& client : survey->throttled) {
    for (const size_t index : client.connections) listed[index].throttled.push_back(&client);
    if (client.connections.empty()) NoteThrottledWithoutConnection(global, options, client);
  }
  std::erase_if(listed, [&](const ListedConnection& one) {
    return (options.throttled && one.throttled.empty()) ||
           (!options.user.empty() && one.user != options.user) ||
           (!options.virtual_host.empty() && one.virtual_host != options.virtual_host) ||
           (!options.protocol.empty() && ConnectionProtocol(one) != options.protocol);
  });
  if (!options.sort.empty()) {
    const auto key = options.sort == "in"    ? &ConnectionDescription::received_bytes_per_second
                     : options.sort == "out" ? &ConnectionDescription::sent_bytes_per_second
                     : options.sort == "age" ? &ConnectionDescription::age_ms
                                             : &ConnectionDescription::memory_bytes;
    std::ranges::sort(listed, std::greater(), key);
  }
  return PrintRows(global, listed, ConnectionRow);
}

Result<std::optional<ConnectionDescription>> FindConnection(SecurityAdmin& admin, uint32_t node,
                                                            uint64_t id) {
  const Result<ConnectionSurvey> survey = admin.ListConnections();
  if (!survey.ok()) return survey.status();
  for (const BrokerStatus& broker : survey->unanswered)
    if (broker.node == node) return broker.status;
  for (const ConnectionDescription& one : survey->connections)
    if (one.node == node && one.id == id) return std::optional(one);
  return std::optional<ConnectionDescription>();
}

CommandEnd RunClientClose(SecurityAdmin& admin, const GlobalOptions& global,
                          const ClientCommandOptions& options) {
  constexpr const char* kAdvice = "Choose an ID of 'varve client list'.";
  const size_t dash = options.id.find('-');
  uint32_t node = 0;
  uint64_t id = 0;
  if (dash == std::string::npos || !absl::SimpleAtoi(options.id.substr(0, dash), &node) ||
      !absl::SimpleAtoi(options.id.substr(dash + 1), &id))
    return UsageError(QuoteText(options.id) + " is not a connection id such as 2-48151", kAdvice);
  const auto result =
      options.dry_run ? FindConnection(admin, node, id) : admin.CloseConnection(node, id);
  if (!result.ok()) return result.status();
  const std::optional<ConnectionDescription>& connection = *result;
  if (!connection)
    return NothingMatched("there is no connection " + QuoteText(options.id), kAdvice);
  Note(global, options.dry_run ? "nothing was changed; this connection would be closed"
                               : "this connection was closed");
  return PrintRows(global, std::vector{ListedConnection{*connection}}, ConnectionRow);
}

}  // namespace

void AddClientCommands(CLI::App& root, CommandContext& context) {
  CLI::App* group = AddCommandGroup(root, "client", "List and close client connections");
  auto options = std::make_shared<ClientCommandOptions>();

  CLI::App* list = AddCommand(
      *group, "list", "List the client connections of all brokers",
      {"varve client list --sort memory", "varve client list alice --protocol kafka -o json"});
  list->add_option("NAME", options->user, "List only the connections of this user");
  list->add_option("--protocol", options->protocol, "List only the connections of this protocol")
      ->check(CLI::IsMember({"grpc", "kafka", "amqp", "http"}));
  AddVirtualHostOption(*list, options->virtual_host,
                       "List only the AMQP connections to this virtual host");
  list->add_flag("--throttled", options->throttled,
                 "List only the connections of clients that a quota delays");
  list->add_option("--sort", options->sort, "Sort by this column, largest first")
      ->check(CLI::IsMember({"age", "in", "out", "memory"}));
  RunWithSecurityAdmin(*list, context, options, RunClientList);

  CLI::App* end =
      AddCommand(*group, "close", "Close a connection; its client may connect again",
                 {"varve client close 2-48151", "varve client close 2-48151 --dry-run"});
  end->add_option("ID", options->id, "The connection, as 'varve client list' shows it")->required();
  end->add_flag("--dry-run", options->dry_run, "Show the connection; close nothing");
  RunWithSecurityAdmin(*end, context, options, RunClientClose);
}

}  // namespace varve::cli
