#include "server/listeners/management/nodes.h"

#include <algorithm>

#include "varve/v1/cluster.pb.h"
#include "varve/v1/topic.pb.h"

namespace varve::server::management {
namespace {

absl::StatusOr<Json> ParseReport(const Backend::Answer& answer) {
  if (!answer.ok()) return answer.status();
  Json report = Json::parse(*answer, nullptr, /*allow_exceptions=*/false);
  if (report.is_discarded())
    return MakeError(Reason::INTERNAL, "a broker's report cannot be parsed");
  return report;
}

void AddExchangeRow(const Json& row, ExchangeStats& stats) {
  if (!row.is_array() || row.size() < 4 || !row[0].is_string() || !row[1].is_string() ||
      !row[2].is_number() || !row[3].is_number())
    return;
  Json& sum =
      stats.try_emplace({row[0].get<std::string>(), row[1].get<std::string>()}, Json::object())
          .first->second;
  sum["publish_in"] = sum.value("publish_in", uint64_t{0}) + row[2].get<uint64_t>();
  sum["publish_out"] = sum.value("publish_out", uint64_t{0}) + row[3].get<uint64_t>();
}

}  // namespace

absl::StatusOr<v1::GetClusterReply> GetCluster(Backend& cluster) {
  return cluster.Call<v1::GetClusterReply>(v1::GetClusterRequest());
}

absl::StatusOr<std::vector<uint32_t>> BrokerIds(Backend& cluster) {
  VARVE_ASSIGN_OR_RETURN(const auto listed, GetCluster(cluster));
  std::vector<uint32_t> nodes;
  for (const v1::Broker& broker : listed.brokers()) nodes.push_back(broker.node());
  return nodes;
}

bool MeansSilentBroker(const absl::Status& status) {
  const Reason reason = ReasonOf(status);
  return reason == Reason::UNAVAILABLE || reason == Reason::DEADLINE_EXCEEDED ||
         reason == Reason::STARTING || reason == Reason::SHUTTING_DOWN;
}

absl::StatusOr<std::vector<Json>> DescribeNodes(Backend& cluster, bool only_this) {
  VARVE_ASSIGN_OR_RETURN(const auto listed, GetCluster(cluster));
  std::vector<uint32_t> ids;
  for (const v1::Broker& broker : listed.brokers())
    if (!only_this || broker.node() == listed.answering_node()) ids.push_back(broker.node());
  v1::DescribeBrokerRequest request;
  request.set_max_conditions(1);
  const std::vector<Backend::Answer> resources = cluster.AskBrokers(ids, kResourcesReport);
  std::vector<Json> nodes;
  for (const Backend::Answer& answer : cluster.CallBrokers(ids, request)) {
    const auto broker = Backend::Parse<v1::DescribeBrokerReply>(answer);
    if (absl::IsPermissionDenied(broker.status())) return broker.status();
    Json node = {{"name", NodeName(ids[nodes.size()])}, {"running", broker.ok()}, {"type", "disc"}};
    if (broker.ok())
      node.update({{"disk_free_alarm", broker->directory_state() == "full"},
                   {"mem_alarm", false},  // A broker slows its clients down instead.
                   {"partitions", Json::array()},
                   {"rabbitmq_version", definitions::kRabbitMqVersion},
                   {"uptime", broker->uptime_ms()}});
    if (const absl::StatusOr<Json> report = ParseReport(resources[nodes.size()]);
        report.ok() && report->is_object())
      node.update(*report);
    nodes.push_back(std::move(node));
  }
  return nodes;
}

absl::StatusOr<Json> DescribeReadiness(Backend& cluster) {
  return ParseReport(cluster.AskBrokers({0}, kReadinessReport).front());
}

absl::StatusOr<ExchangeStats> CollectExchangeStats(Backend& cluster) {
  VARVE_ASSIGN_OR_RETURN(const std::vector<uint32_t> nodes, BrokerIds(cluster));
  const std::vector<Backend::Answer> answers = cluster.AskBrokers(nodes, kExchangesReport);
  ExchangeStats stats;
  for (size_t i = 0; i < nodes.size(); ++i) {
    const absl::StatusOr<Json> report = ParseReport(answers[i]);
    if (!report.ok()) {
      VARVE_RETURN_IF_ERROR(cluster.NoteSilentBroker(nodes[i]));
      continue;
    }
    for (const Json& row : *report) AddExchangeRow(row, stats);
  }
  constexpr size_t kBytesPerExchange = 512;
  VARVE_RETURN_IF_ERROR(cluster.Hold(stats.size() * kBytesPerExchange));
  return stats;
}

Json WithMessageStats(const v1::Exchange& exchange, const ExchangeStats& stats) {
  Json json = ToJson(exchange);
  if (const auto found = stats.find({HostName(exchange.virtual_host()), exchange.name()});
      found != stats.end())
    json["message_stats"] = found->second;
  return json;
}

absl::StatusOr<QueuePlacements> CollectQueuePlacements(Backend& cluster) {
  v1::GetTopicRequest request;
  request.set_name("@queues");
  const auto reply = cluster.Call<v1::GetTopicReply>(request);
  if (ReasonOf(reply.status()) == Reason::UNKNOWN_TOPIC) return QueuePlacements();
  VARVE_RETURN_IF_ERROR(reply.status());
  VARVE_ASSIGN_OR_RETURN(const Json readiness, DescribeReadiness(cluster));
  const auto live = readiness.value("live", std::vector<uint32_t>());
  QueuePlacements placements;
  for (const v1::Partition& partition : reply->topic().partitions()) {
    Json& placement =
        placements[partition.partition()] = {{"members", Json::array()}, {"online", Json::array()}};
    if (partition.leader_node() != 0)
      placement["node"] = placement["leader"] = NodeName(partition.leader_node());
    for (const uint32_t node : partition.replica_nodes()) {
      placement["members"].push_back(NodeName(node));
      if (std::ranges::count(live, node) > 0) placement["online"].push_back(NodeName(node));
    }
  }
  return placements;
}

Json WithPlacement(Json queue, uint32_t partition, const QueuePlacements& placements) {
  if (const auto found = placements.find(partition); found != placements.end())
    queue.update(found->second);
  return queue;
}

}  // namespace varve::server::management
