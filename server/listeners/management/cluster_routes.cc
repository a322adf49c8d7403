// /api/overview and /api/nodes
#include <utility>

#include "absl/strings/escaping.h"
#include "server/listeners/management/clients.h"
#include "server/listeners/management/nodes.h"
#include "server/listeners/management/statistics.h"
#include "varve/v1/cluster.pb.h"

namespace varve::server::management {
namespace {

std::string ClusterName(const v1::GetClusterReply& cluster) {
  return "varve@" + absl::BytesToHexString(cluster.cluster_id().substr(0, 4));
}

absl::StatusOr<uint64_t> CountItems(Backend& cluster, ItemSource source) {
  uint64_t count = 0;
  for (bool more = true; more;) {
    VARVE_ASSIGN_OR_RETURN(more, source(cluster, [&](std::string_view, auto) { ++count; }));
  }
  return count;
}

// It counts what the caller may describe.
absl::Status AddTotals(Backend& cluster, Json& overview) {
  Json& objects = overview["object_totals"];
  v1::QueueStatistics total;
  int queues = 0, exchanges = 0;
  VARVE_RETURN_IF_ERROR(definitions::VisitAllPages<v1::ListQueuesReply>(
      cluster, ListingOf<v1::ListQueuesRequest>(""), [&](const v1::ListQueuesReply& page) {
        queues += page.queues_size();
        for (const v1::Queue& queue : page.queues()) AddToTotal(queue.statistics(), total);
      }));
  VARVE_RETURN_IF_ERROR(definitions::VisitAllPages<v1::ListExchangesReply>(
      cluster, ListingOf<v1::ListExchangesRequest>(""),
      [&](const v1::ListExchangesReply& page) { exchanges += page.exchanges_size(); }));
  objects = {{"queues", queues}, {"exchanges", exchanges}, {"consumers", total.consumers()}};
  VARVE_ASSIGN_OR_RETURN(objects["channels"], CountItems(cluster, ChannelItems("")));
  AddMessageCounts(total, overview["queue_totals"]);
  overview["message_stats"] = MessageStatsJson(total);
  const absl::StatusOr<uint64_t> connections = CountItems(cluster, ConnectionItems(""));
  if (connections.ok()) objects["connections"] = *connections;
  return absl::IsPermissionDenied(connections.status()) ? absl::OkStatus() : connections.status();
}

HttpResult GetOverview(ApiCall& call) {
  VARVE_ASSIGN_OR_RETURN(const auto cluster, GetCluster(*call.cluster));
  VARVE_ASSIGN_OR_RETURN(const auto features,
                         call.cluster->Call<v1::GetFeaturesReply>(v1::GetFeaturesRequest()));
  // Tools choose their requests by RabbitMQ's version.
  Json overview = {{"cluster_name", ClusterName(cluster)},
                   {"default_queue_type", "classic"},
                   {"disable_stats", false},
                   {"management_version", definitions::kRabbitMqVersion},
                   {"node", NodeName(cluster.answering_node())},
                   {"product_name", "varve"},
                   {"product_version", features.version()},
                   {"rabbitmq_version", definitions::kRabbitMqVersion},
                   {"rates_mode", "basic"}};
  for (const char* type :
       {"direct", "fanout", "headers", "topic", "x-consistent-hash", "x-delayed-message"})
    overview["exchange_types"].push_back({{"name", type}, {"enabled", true}});
  VARVE_ASSIGN_OR_RETURN(const Json self, DescribeReadiness(*call.cluster));
  overview["listeners"] = self.value("listeners", Json::array());
  for (Json& listener : overview["listeners"])
    listener["node"] = NodeName(cluster.answering_node());
  VARVE_RETURN_IF_ERROR(AddTotals(*call.cluster, overview));
  return ObjectAnswer(call, std::move(overview));
}

HttpResult GetClusterName(ApiCall& call) {
  VARVE_ASSIGN_OR_RETURN(const auto cluster, GetCluster(*call.cluster));
  return JsonAnswer({{"name", ClusterName(cluster)}});
}

HttpResult GetNodes(ApiCall& call) {
  VARVE_ASSIGN_OR_RETURN(std::vector<Json> nodes, DescribeNodes(*call.cluster));
  return ListAnswer(call, std::move(nodes));
}

HttpResult GetNode(ApiCall& call) {
  VARVE_ASSIGN_OR_RETURN(const std::vector<Json> nodes, DescribeNodes(*call.cluster));
  for (const Json& node : nodes)
    if (node.value("name", "") == call.names[0]) return ObjectAnswer(call, node);
  return NotFoundAnswer();
}

// RabbitMQ's answer for a node whose memory it cannot break down.
HttpResult GetNodeMemory(ApiCall& call) {
  VARVE_ASSIGN_OR_RETURN(HttpResponse node, GetNode(call));
  return node.status == 200 ? JsonAnswer({{"memory", "not_available"}}) : std::move(node);
}

constexpr Route kClusterRoutes[] = {{"GET", "overview", GetOverview},
                                    {"GET", "cluster-name", GetClusterName},
                                    {"GET", "nodes", GetNodes},
                                    {"GET", "nodes/*", GetNode},
                                    {"GET", "nodes/*/memory", GetNodeMemory}};

}  // namespace

std::span<const Route> ClusterRoutes() { return kClusterRoutes; }

}  // namespace varve::server::management
