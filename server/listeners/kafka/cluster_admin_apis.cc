// DescribeQuorum and ListConfigResources.
#include <set>
#include <utility>
#include "common/base/host_port.h"
#include "server/api/broker_service.h"
#include "server/api/share_group_service.h"
#include "server/kafka_protocol/wire/describe_quorum.h"
#include "server/kafka_protocol/wire/list_config_resources.h"
#include "server/listeners/kafka/admin_apis.h"
#include "server/listeners/kafka/endpoints.h"

namespace varve::server::kafka {
namespace {

// Raft indexes take the place of offsets.
void FillQuorum(const internal::v1::QuorumResult& quorum, wire::DescribeQuorumResponse* response) {
  auto& partition = response->topics.front().partitions.front();
  partition.leader_id = BrokerId(NodeId(quorum.leader()));
  partition.leader_epoch = static_cast<int32_t>(quorum.term());
  partition.high_watermark = static_cast<int64_t>(quorum.commit_index());
  for (const auto& replica : quorum.replicas()) {
    auto& out = (replica.votes() ? partition.current_voters : partition.observers).emplace_back();
    out.replica_id = BrokerId(NodeId(replica.node()));
    out.replica_directory_id.Read(replica.directory_id());
    out.log_end_offset =
        replica.match_index() == 0 ? -1 : static_cast<int64_t>(replica.match_index());
    out.last_fetch_timestamp = replica.last_heard_ms();
    out.last_caught_up_timestamp = replica.last_caught_up_ms();
    if (!replica.votes()) continue;
    auto& node = response->nodes.emplace_back();
    node.node_id = out.replica_id;
    if (const auto address = ParseHostPort(replica.peer_address()); address.ok())
      node.listeners.push_back({"PEER", address->host, static_cast<int16_t>(address->port)});
  }
}

void HandleDescribeQuorum(const CallPtr& call, const wire::DescribeQuorumRequest& request) {
  wire::DescribeQuorumResponse response;
  SetAdminStatus(*call, call->Authorize(kClusterResource), &response);
  if (response.error_code != ErrorCode::NONE) return call->Respond(std::move(response));
  const auto& topics = request.topics;
  const bool of_metadata = topics.size() == 1 && topics[0].topic_name == "__cluster_metadata" &&
                           topics[0].partitions.size() == 1 &&
                           topics[0].partitions[0].partition_index == 0;
  for (const auto& topic : topics) {
    response.topics.push_back({topic.topic_name, {}});
    for (const auto& partition : topic.partitions) {
      auto& out = response.topics.back().partitions.emplace_back();
      out.partition_index = partition.partition_index;
      if (!of_metadata) out.error_code = ErrorCode::UNKNOWN_TOPIC_OR_PARTITION;
    }
  }
  if (!of_metadata) return call->Respond(std::move(response));
  call->services().broker.DescribeQuorum(
      ControllerContext(*call),
      call->Then([call, response = std::move(response)](
                     const absl::StatusOr<internal::v1::QuorumResult>& quorum) mutable {
        SetAdminStatus(*call, quorum.status(), &response);
        if (quorum.ok()) FillQuorum(*quorum, &response);
        call->Respond(std::move(response));
      }));
}

// Only topics, groups and brokers have settings here, so the lists of the other types are empty.
// Version 0 asks for client metrics.
void HandleListConfigResources(const CallPtr& call,
                               const wire::ListConfigResourcesRequest& request) {
  constexpr int8_t kTopics = 2, kBrokers = 4, kLoggers = 8, kClientMetrics = 16, kGroups = 32;
  if (!AdmitLookUp(*call)) return;
  const std::set<int8_t> known = {kTopics, kBrokers, kLoggers, kClientMetrics, kGroups};
  std::set<int8_t> types(request.resource_types.begin(), request.resource_types.end());
  if (types.empty() && call->version() >= 1) types = known;
  wire::ListConfigResourcesResponse response;
  response.error_code = call->Error(call->Authorize(kClusterResource));
  for (const int8_t type : types)
    if (response.error_code == ErrorCode::NONE && !known.contains(type))
      response.error_code = ErrorCode::UNSUPPORTED_VERSION;
  if (response.error_code != ErrorCode::NONE) return call->Respond(std::move(response));
  if (types.contains(kBrokers))
    for (const BrokerRoute& broker : call->services().topology.Cluster().brokers)
      response.config_resources.push_back({StrCat(broker.node), kBrokers});
  if (types.contains(kTopics))
    for (const TopicSummary& topic : call->services().topology.Topics())
      if (call->MayDescribeTopic(topic.name))
        response.config_resources.push_back({topic.name, kTopics});
  if (!types.contains(kGroups)) return call->Respond(std::move(response));
  call->services().groups.share().ListConfiguredGroups(
      call->Context(), call->Then([call, response = std::move(response)](
                                      const absl::StatusOr<ConfiguredGroupsReply>& reply) mutable {
        response.error_code = call->Error(reply.status());
        if (!reply.ok()) response.config_resources.clear();
        if (reply.ok())
          for (const std::string& group : reply->groups)
            response.config_resources.push_back({group, int8_t{kGroups}});
        call->Respond(std::move(response));
      }));
}

}  // namespace

void AddClusterAdminApis(ApiTable& table) {
  table.Add<wire::DescribeQuorumRequest>(0, 2, HandleDescribeQuorum);
  table.Add<wire::ListConfigResourcesRequest>(0, 1, HandleListConfigResources);
}

}  // namespace varve::server::kafka
