// /api/connections, /api/channels and /api/consumers
#include "server/listeners/management/clients.h"

#include <algorithm>
#include <map>
#include <optional>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/time/clock.h"
#include "server/listeners/management/nodes.h"
#include "server/listeners/management/statistics.h"
#include "varve/v1/cluster.pb.h"
#include "varve/v1/security.pb.h"

namespace varve::server::management {
namespace {

Json ConnectionJson(const v1::ClientConnection& connection) {
  const auto age_ms = static_cast<int64_t>(connection.age_ms());
  Json json = {{"channels", connection.channels_size()},
               {"client_properties", {{"connection_name", connection.client_name()}}},
               {"connected_at", absl::ToUnixMillis(absl::Now() - absl::Milliseconds(age_ms))},
               {"name", ConnectionName(connection.address(), connection.node(), connection.id())},
               {"node", NodeName(connection.node())},
               {"protocol", "AMQP 0-9-1"},
               {"recv_cnt", connection.received_packets()},
               {"recv_oct", connection.received_bytes()},
               {"recv_oct_details", {{"rate", connection.received_bytes_per_second()}}},
               {"send_cnt", connection.sent_packets()},
               {"send_oct", connection.sent_bytes()},
               {"send_oct_details", {{"rate", connection.sent_bytes_per_second()}}},
               {"send_pend", connection.unsent_bytes()},
               {"ssl", connection.tls()},
               {"state", connection.virtual_host().empty() ? "starting" : "running"},
               {"type", "network"},
               {"user", connection.user()},
               {"user_provided_name", connection.client_name()},
               {"vhost", connection.virtual_host()}};
  AddPeer(connection.address(), json);
  return json;
}

// A broker that is down has no clients, so a list is whole without it. One that still counts as
// live may have some.
absl::Status SkipClientsOf(Backend& cluster, uint32_t node) {
  VARVE_ASSIGN_OR_RETURN(const Json readiness, DescribeReadiness(cluster));
  if (std::ranges::count(readiness.value("live", std::vector<uint32_t>()), node) > 0)
    return MakeError(Reason::UNAVAILABLE, NodeName(node),
                     " does not answer, so its clients are unknown");
  return cluster.NoteSilentBroker(node);
}

// Reads the AMQP connections of all brokers, or of one, a page at a time.
class ConnectionPages {
 public:
  explicit ConnectionPages(std::string virtual_host,
                           std::optional<std::vector<uint32_t>> nodes = std::nullopt)
      : virtual_host_(std::move(virtual_host)), nodes_(std::move(nodes)) {}

  // Returns whether more follow.
  absl::StatusOr<bool> Visit(Backend& cluster,
                             absl::FunctionRef<void(const v1::ClientConnection&)> visit) {
    if (!nodes_) VARVE_RETURN_IF_ERROR(FindAnsweringBrokers(cluster));
    if (next_ == nodes_->size()) return false;
    const uint32_t node = (*nodes_)[next_];
    auto page =
        Backend::Parse<v1::ListConnectionsReply>(cluster.CallBrokers({node}, request_).front());
    if (MeansSilentBroker(page.status())) {
      VARVE_RETURN_IF_ERROR(SkipClientsOf(cluster, node));
      page = v1::ListConnectionsReply();
    }
    VARVE_RETURN_IF_ERROR(page.status());
    for (const v1::ClientConnection& connection : page->connections())
      if (connection.listener() == "amqp" &&
          (virtual_host_.empty() || connection.virtual_host() == virtual_host_))
        visit(connection);
    request_.set_page_token(page->next_page_token());
    if (request_.page_token().empty()) ++next_;
    return next_ < nodes_->size();
  }

 private:
  // The answer's headers must name the brokers that are down, so all are asked before it begins.
  absl::Status FindAnsweringBrokers(Backend& cluster) {
    VARVE_ASSIGN_OR_RETURN(const std::vector<uint32_t> all, BrokerIds(cluster));
    const std::vector<Backend::Answer> answers = cluster.CallBrokers(all, v1::GetFeaturesRequest());
    nodes_.emplace();
    for (size_t i = 0; i < all.size(); ++i) {
      if (!MeansSilentBroker(answers[i].status())) {
        nodes_->push_back(all[i]);
        continue;
      }
      VARVE_RETURN_IF_ERROR(SkipClientsOf(cluster, all[i]));
    }
    return absl::OkStatus();
  }

  std::string virtual_host_;
  std::optional<std::vector<uint32_t>> nodes_;
  size_t next_ = 0;
  v1::ListConnectionsRequest request_;
};

ItemSource ItemsOf(ConnectionPages pages) {
  return [pages = std::move(pages)](Backend& cluster, ItemVisitor visit) mutable {
    return pages.Visit(cluster, [&](const v1::ClientConnection& connection) {
      visit(ConnectionName(connection.address(), connection.node(), connection.id()),
            [&] { return ConnectionJson(connection); });
    });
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
  return FindItem(*call.cluster, ItemsOf(ConnectionPages("", std::vector<uint32_t>{place->node()})),
                  call.names[0]);
}

HttpResult GetConnections(ApiCall& call) {
  return ListAnswer(call, ConnectionItems(call.virtual_host()));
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

using ChannelSummaries = std::map<std::string, ChannelSummary>;

// Only the connections know the channels that have neither a consumer nor a message. A caller who
// may not list connections sees the channels of its queues' consumers.
absl::Status AddIdleChannels(Backend& cluster, const std::string& virtual_host,
                             ChannelSummaries& channels) {
  ConnectionPages pages(virtual_host);
  for (bool more = true; more;) {
    size_t bytes = 0;
    const absl::StatusOr<bool> visited =
        pages.Visit(cluster, [&](const v1::ClientConnection& connection) {
          v1::QueueConsumer channel;
          channel.set_address(connection.address());
          channel.set_node(connection.node());
          channel.set_connection(connection.id());
          channel.set_user(connection.user());
          channel.set_virtual_host(connection.virtual_host());
          for (const uint32_t number : connection.channels()) {
            channel.set_channel(number);
            const auto [at, is_new] =
                channels.try_emplace(ChannelName(channel), ChannelSummary{channel});
            if (is_new) bytes += channel.SpaceUsedLong() + at->first.size();
          }
        });
    if (absl::IsPermissionDenied(visited.status())) break;
    VARVE_ASSIGN_OR_RETURN(more, visited);
    VARVE_RETURN_IF_ERROR(cluster.Hold(bytes));
  }
  return absl::OkStatus();
}

// The consumers come by queue, so no channel is complete before the last page.
absl::StatusOr<ChannelSummaries> SummarizeChannels(Backend& cluster,
                                                   const std::string& virtual_host) {
  ChannelSummaries channels;
  auto request = ListingOf<v1::ListConsumersRequest>(virtual_host);
  for (bool more = true; more;) {
    size_t bytes = 0;
    const auto add = [&](const v1::QueueConsumer& consumer) {
      if (consumer.channel() == 0) return;  // a gRPC client
      const auto [at, is_new] = channels.try_emplace(ChannelName(consumer));
      if (is_new) at->second.first = consumer;
      if (is_new) bytes += consumer.SpaceUsedLong() + at->first.size();
      if (!consumer.tag().empty()) ++at->second.consumers;
      at->second.unacknowledged += consumer.unacknowledged();
    };
    VARVE_ASSIGN_OR_RETURN(more, VisitConsumerPage(cluster, request, add));
    VARVE_RETURN_IF_ERROR(cluster.Hold(bytes));
  }
  VARVE_RETURN_IF_ERROR(AddIdleChannels(cluster, virtual_host, channels));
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
  return ListAnswer(call, [request = ListingOf<v1::ListConsumersRequest>(call.virtual_host())](
                              Backend& cluster, ItemVisitor visit) mutable {
    return VisitConsumerPage(cluster, request, [&](const v1::QueueConsumer& consumer) {
      if (!consumer.tag().empty()) visit(consumer.tag(), [&] { return ConsumerJson(consumer); });
    });
  });
}

constexpr Route kClientRoutes[] = {
    {"GET", "connections", GetConnections},  {"GET", "vhosts/*/connections", GetConnections},
    {"GET", "connections/*", GetConnection}, {"DELETE", "connections/*", RemoveConnection},
    {"GET", "channels", GetChannels},        {"GET", "vhosts/*/channels", GetChannels},
    {"GET", "channels/*", GetChannel},       {"GET", "consumers", GetConsumers},
    {"GET", "consumers/*", GetConsumers}};

}  // namespace

absl::StatusOr<bool> VisitConsumerPage(Backend& cluster, v1::ListConsumersRequest& request,
                                       absl::FunctionRef<void(const v1::QueueConsumer&)> visit) {
  VARVE_ASSIGN_OR_RETURN(const auto page, cluster.Call<v1::ListConsumersReply>(request));
  for (const uint32_t node : page.unreachable_nodes())
    VARVE_RETURN_IF_ERROR(SkipClientsOf(cluster, node));
  for (const v1::QueueConsumer& consumer : page.consumers()) visit(consumer);
  request.set_page_token(page.next_page_token());
  return !page.next_page_token().empty();
}

absl::StatusOr<Json> ConsumerDetails(Backend& cluster, v1::ListConsumersRequest request) {
  constexpr size_t kBytesPerConsumer = 4 * limits::kKiB;
  Json details = Json::array();
  for (bool more = true; more;) {
    const size_t before = details.size();
    const auto add = [&](const v1::QueueConsumer& consumer) {
      if (!consumer.tag().empty()) details.push_back(ConsumerJson(consumer));
    };
    VARVE_ASSIGN_OR_RETURN(more, VisitConsumerPage(cluster, request, add));
    VARVE_RETURN_IF_ERROR(cluster.Hold((details.size() - before) * kBytesPerConsumer));
  }
  return details;
}

ItemSource ConnectionItems(const std::string& virtual_host) {
  return ItemsOf(ConnectionPages(virtual_host));
}

ItemSource ChannelItems(const std::string& virtual_host) {
  constexpr size_t kChannelsAtOnce = 1000;
  return [virtual_host, channels = std::optional<ChannelSummaries>()](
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
