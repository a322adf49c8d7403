// /api/connections, /api/channels and /api/consumers
#include "server/listeners/management/clients.h"

#include <map>
#include <optional>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/time/clock.h"
#include "server/listeners/management/statistics.h"
#include "varve/v1/cluster.pb.h"
#include "varve/v1/security.pb.h"

namespace varve::server::management {
namespace {

Json ConnectionJson(const v1::ClientConnection& connection) {
  const auto age_ms = static_cast<int64_t>(connection.age_ms());
  Json json = {{"client_properties", {{"connection_name", connection.client_name()}}},
               {"connected_at", absl::ToUnixMillis(absl::Now() - absl::Milliseconds(age_ms))},
               {"name", ConnectionName(connection.address(), connection.node(), connection.id())},
               {"node", NodeName(connection.node())},
               {"protocol", "AMQP 0-9-1"},
               {"recv_oct", connection.received_bytes()},
               {"recv_oct_details", {{"rate", connection.received_bytes_per_second()}}},
               {"send_oct", connection.sent_bytes()},
               {"send_oct_details", {{"rate", connection.sent_bytes_per_second()}}},
               {"ssl", connection.tls()},
               {"state", connection.virtual_host().empty() ? "starting" : "running"},
               {"type", "network"},
               {"user", connection.user()},
               {"user_provided_name", connection.client_name()},
               {"vhost", connection.virtual_host()}};
  AddPeer(connection.address(), json);
  return json;
}

ItemSource ConnectionsOfBrokers(std::vector<uint32_t> nodes, std::string virtual_host) {
  return [nodes = std::move(nodes), virtual_host = std::move(virtual_host), next = size_t{0},
          request = v1::ListConnectionsRequest()](
             Backend& cluster, ItemVisitor visit) mutable -> absl::StatusOr<bool> {
    if (next == nodes.size()) return false;
    auto page = Backend::Parse<v1::ListConnectionsReply>(
        cluster.CallBrokers({nodes[next]}, request).front());
    const Reason reason = ReasonOf(page.status());
    if (reason == Reason::UNAVAILABLE || reason == Reason::DEADLINE_EXCEEDED ||
        reason == Reason::STARTING || reason == Reason::SHUTTING_DOWN)
      page = v1::ListConnectionsReply();
    VARVE_RETURN_IF_ERROR(page.status());
    for (const v1::ClientConnection& connection : page->connections())
      if (connection.listener() == "amqp" &&
          (virtual_host.empty() || connection.virtual_host() == virtual_host))
        visit(ConnectionName(connection.address(), connection.node(), connection.id()),
              [&] { return ConnectionJson(connection); });
    request.set_page_token(page->next_page_token());
    if (request.page_token().empty()) ++next;
    return next < nodes.size();
  };
}

// The broker and the id at the end of a connection's name.
std::optional<v1::CloseConnectionRequest> ConnectionInPath(const std::string& name) {
  const size_t at = name.rfind('@'), colon = name.rfind(':');
  uint32_t node = 0;
  uint64_t id = 0;
  if (at == std::string::npos || colon == std::string::npos || colon < at ||
      !absl::SimpleAtoi(name.substr(at + 1, colon - at - 1), &node) ||
      !absl::SimpleAtoi(name.substr(colon + 1), &id) || node == 0)
    return std::nullopt;
  v1::CloseConnectionRequest request;
  request.set_node(node);
  request.set_connection_id(id);
  return request;
}

absl::StatusOr<std::optional<Json>> FindItem(Backend& cluster, ItemSource source,
                                             const std::string& wanted) {
  std::optional<Json> found;
  for (bool more = true; more && !found;) {
    VARVE_ASSIGN_OR_RETURN(more, source(cluster, [&](std::string_view name, auto render) {
                             if (name == wanted) found = render();
                           }));
  }
  return found;
}

// The whole name must match, because a broker gives the ids out again after a restart.
absl::StatusOr<std::optional<Json>> FindConnection(ApiCall& call) {
  const auto place = ConnectionInPath(call.names[0]);
  if (!place) return std::optional<Json>();
  return FindItem(*call.cluster, ConnectionsOfBrokers({place->node()}, ""), call.names[0]);
}

HttpResult GetConnections(ApiCall& call) {
  VARVE_ASSIGN_OR_RETURN(ItemSource source, ConnectionItems(*call.cluster, call.virtual_host()));
  return ListAnswer(call, std::move(source));
}

HttpResult GetConnection(ApiCall& call) {
  VARVE_ASSIGN_OR_RETURN(const std::optional<Json> connection, FindConnection(call));
  return connection ? ObjectAnswer(call, *connection) : NotFoundAnswer();
}

HttpResult RemoveConnection(ApiCall& call) {
  VARVE_ASSIGN_OR_RETURN(const std::optional<Json> connection, FindConnection(call));
  const auto request = ConnectionInPath(call.names[0]);
  if (!connection || !request) return NotFoundAnswer();
  VARVE_RETURN_IF_ERROR(call.cluster->CallBrokers({request->node()}, *request).front().status());
  return DoneAnswer();
}

// The consumers of one channel, summed up.
struct ChannelSummary {
  v1::QueueConsumer first;
  uint64_t consumers = 0;
  uint64_t unacknowledged = 0;
};

Json ChannelJson(const std::string& name, const ChannelSummary& channel) {
  const v1::QueueConsumer& first = channel.first;
  Json connection = {{"name", ConnectionName(first.address(), first.node(), first.connection())}};
  AddPeer(first.address(), connection);
  return {{"connection_details", std::move(connection)},
          {"consumer_count", channel.consumers},
          {"messages_unacknowledged", channel.unacknowledged},
          {"name", name},
          {"node", NodeName(first.node())},
          {"number", first.channel()},
          {"prefetch_count", first.prefetch()},
          {"state", "running"},
          {"user", first.user()},
          {"vhost", HostName(first.virtual_host())}};
}

// The consumers come by queue, so no channel is complete before the last page.
absl::StatusOr<std::map<std::string, ChannelSummary>> SummarizeChannels(
    Backend& cluster, const std::string& virtual_host) {
  std::map<std::string, ChannelSummary> channels;
  auto request = ListingOf<v1::ListConsumersRequest>(virtual_host);
  for (bool more = true; more;) {
    size_t bytes = 0;
    const auto add = [&](const v1::ListConsumersReply& page) {
      for (const v1::QueueConsumer& consumer : page.consumers()) {
        if (consumer.channel() == 0) continue;  // a gRPC client
        const auto [at, is_new] = channels.try_emplace(ChannelName(consumer));
        if (is_new) at->second.first = consumer;
        if (is_new) bytes += consumer.SpaceUsedLong() + at->first.size();
        if (!consumer.tag().empty()) ++at->second.consumers;
        at->second.unacknowledged += consumer.unacknowledged();
      }
    };
    VARVE_ASSIGN_OR_RETURN(more,
                           definitions::VisitPage<v1::ListConsumersReply>(cluster, request, add));
    VARVE_RETURN_IF_ERROR(cluster.Hold(bytes));
  }
  return channels;
}

HttpResult GetChannels(ApiCall& call) {
  return ListAnswer(call, ChannelItems(call.virtual_host()));
}

HttpResult GetChannel(ApiCall& call) {
  VARVE_ASSIGN_OR_RETURN(const std::optional<Json> channel,
                         FindItem(*call.cluster, ChannelItems(""), call.names[0]));
  return channel ? ObjectAnswer(call, *channel) : NotFoundAnswer();
}

HttpResult GetConsumers(ApiCall& call) {
  const auto visit_page = [](const v1::ListConsumersReply& page, ItemVisitor visit) {
    for (const v1::QueueConsumer& consumer : page.consumers())
      if (!consumer.tag().empty()) visit(consumer.tag(), [&] { return ConsumerJson(consumer); });
  };
  return ListAnswer(call,
                    PagedSource<v1::ListConsumersReply>(
                        ListingOf<v1::ListConsumersRequest>(call.virtual_host()), visit_page));
}

constexpr Route kClientRoutes[] = {
    {"GET", "connections", GetConnections},  {"GET", "vhosts/*/connections", GetConnections},
    {"GET", "connections/*", GetConnection}, {"DELETE", "connections/*", RemoveConnection},
    {"GET", "channels", GetChannels},        {"GET", "vhosts/*/channels", GetChannels},
    {"GET", "channels/*", GetChannel},       {"GET", "consumers", GetConsumers},
    {"GET", "consumers/*", GetConsumers}};

}  // namespace

absl::StatusOr<ItemSource> ConnectionItems(Backend& cluster, const std::string& virtual_host) {
  VARVE_ASSIGN_OR_RETURN(const auto listed,
                         cluster.Call<v1::GetClusterReply>(v1::GetClusterRequest()));
  std::vector<uint32_t> nodes;
  for (const v1::Broker& broker : listed.brokers()) nodes.push_back(broker.node());
  return ConnectionsOfBrokers(std::move(nodes), virtual_host);
}

ItemSource ChannelItems(const std::string& virtual_host) {
  constexpr size_t kChannelsAtOnce = 1000;
  using Channels = std::map<std::string, ChannelSummary>;
  return [virtual_host, channels = std::optional<Channels>()](
             Backend& cluster, ItemVisitor visit) mutable -> absl::StatusOr<bool> {
    if (!channels) {
      VARVE_ASSIGN_OR_RETURN(channels, SummarizeChannels(cluster, virtual_host));
    }
    for (size_t i = 0; i < kChannelsAtOnce && !channels->empty(); ++i) {
      const auto channel = channels->extract(channels->begin());
      visit(channel.key(), [&] { return ChannelJson(channel.key(), channel.mapped()); });
    }
    return !channels->empty();
  };
}

std::span<const Route> ClientRoutes() { return kClientRoutes; }

}  // namespace varve::server::management
