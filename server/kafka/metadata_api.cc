#include "server/kafka/metadata_api.h"

#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "server/api/broker_service.h"
#include "server/kafka/endpoints.h"
#include "server/kafka/wire/describe_cluster.h"
#include "server/kafka/wire/metadata.h"

namespace varve::server::kafka {
namespace {

using MetadataTopic = wire::MetadataResponse::MetadataResponseTopic;

// Bit masks of Kafka's ACL operations. Without access control every client may do everything.
constexpr int32_t kAllTopicOperations = 0x0df8;
constexpr int32_t kAllClusterOperations = 0x1fa0;

// The response waits this long for new topics, which usually spares the client a retry.
constexpr Nanos kAutoCreateWait = 2 * kSecond;
// Further missing topics of a request are created when the client retries.
constexpr size_t kMaxAutoCreatedTopics = 64;

// The topics that a request is creating, with the error to report while one does not exist.
using PendingTopics = std::map<std::string, ErrorCode>;

MetadataTopic DescribeRoutes(const Topology& topology, const Endpoints& endpoints,
                             const TopicSummary& summary) {
  MetadataTopic topic;
  topic.name = summary.name;
  topic.topic_id = summary.id;
  for (const PartitionRoute& route : topology.Routes(summary.id)) {
    auto& partition = topic.partitions.emplace_back();
    partition.partition_index = static_cast<int32_t>(topic.partitions.size() - 1);
    const bool has_leader = endpoints.reachable().contains(route.leader);
    partition.leader_id = has_leader ? BrokerId(route.leader) : -1;
    if (!has_leader) partition.error_code = ErrorCode::LEADER_NOT_AVAILABLE;
    if (route.leader_epoch != Term{})
      partition.leader_epoch = static_cast<int32_t>(route.leader_epoch.value());
    for (const NodeId node : route.replicas) {
      partition.replica_nodes.push_back(BrokerId(node));
      auto& list = endpoints.IsLive(node) ? partition.isr_nodes : partition.offline_replicas;
      list.push_back(BrokerId(node));
    }
  }
  return topic;
}

// Each topic is described once, so that repeating a name cannot inflate the response.
std::vector<MetadataTopic> DescribeRequested(const Call& call, const Endpoints& endpoints,
                                             const wire::MetadataRequest& request,
                                             const PendingTopics& pending) {
  const Topology& topology = call.services().topology;
  std::vector<MetadataTopic> topics;
  if (!request.topics || (call.version() == 0 && request.topics->empty())) {
    for (const TopicSummary& summary : topology.Topics())
      topics.push_back(DescribeRoutes(topology, endpoints, summary));
    return topics;
  }
  std::set<std::string> names;
  std::set<TopicId> ids;
  for (const auto& wanted : *request.topics) {
    if (!wanted.topic_id.empty() || !wanted.name) {
      if (!ids.insert(wanted.topic_id).second) continue;
      const auto found = topology.FindTopicById(wanted.topic_id);
      topics.push_back(found ? DescribeRoutes(topology, endpoints, *found)
                             : MetadataTopic{.error_code = ErrorCode::UNKNOWN_TOPIC_ID,
                                             .topic_id = wanted.topic_id});
    } else if (names.insert(*wanted.name).second) {
      const auto found = topology.FindTopic(*wanted.name);
      const auto creating = pending.find(*wanted.name);
      const ErrorCode error =
          creating != pending.end() ? creating->second : call.Error(found.status());
      topics.push_back(found.ok() ? DescribeRoutes(topology, endpoints, *found)
                                  : MetadataTopic{.error_code = error, .name = wanted.name});
    }
  }
  return topics;
}

void RespondMetadata(Call& call, const wire::MetadataRequest& request,
                     const PendingTopics& pending) {
  const Endpoints endpoints(call);
  wire::MetadataResponse response;
  for (const auto& [node, endpoint] : endpoints.reachable())
    response.brokers.push_back({BrokerId(node), endpoint.host, endpoint.port});
  response.cluster_id = endpoints.cluster_id();
  response.controller_id = endpoints.controller_id();
  response.topics = DescribeRequested(call, endpoints, request, pending);
  if (request.include_topic_authorized_operations)
    for (MetadataTopic& topic : response.topics)
      topic.topic_authorized_operations = kAllTopicOperations;
  if (request.include_cluster_authorized_operations)
    response.cluster_authorized_operations = kAllClusterOperations;
  call.Respond(std::move(response));
}

PendingTopics TopicsToCreate(const Call& call, const wire::MetadataRequest& request) {
  PendingTopics pending;
  if (!request.topics || !request.allow_auto_topic_creation || !call.options().auto_create_topics)
    return pending;
  for (const auto& wanted : *request.topics) {
    if (!wanted.name || !wanted.topic_id.empty()) continue;
    // Tools probe for Kafka's internal topics. An empty topic of that name would mislead them.
    if (*wanted.name == "__consumer_offsets" || *wanted.name == "__transaction_state") continue;
    const absl::Status found = call.services().topology.FindTopic(*wanted.name).status();
    if (ReasonOf(found) == Reason::UNKNOWN_TOPIC)
      pending[*wanted.name] = ErrorCode::LEADER_NOT_AVAILABLE;
  }
  return pending;
}

void HandleMetadata(const CallPtr& call, wire::MetadataRequest request) {
  // Closing makes the client ask another broker, which no error code of Metadata does.
  if (const absl::Status admitted = call->services().topology.Admit(call->Context());
      !admitted.ok())
    return call->CloseConnection(admitted);
  const auto pending = std::make_shared<PendingTopics>(TopicsToCreate(*call, request));
  std::vector<std::string> names;
  for (const auto& entry : *pending)
    if (names.size() < kMaxAutoCreatedTopics) names.push_back(entry.first);
  const auto create = [call, pending, names](size_t i, Task done) {
    auto created = [call, pending, name = names[i],
                    done = std::move(done)](const absl::StatusOr<EnsureTopicReply>& topic) mutable {
      const Reason reason = ReasonOf(topic.status());
      if (!topic.ok() && !InfoOf(reason).retryable && reason != Reason::TOPIC_EXISTS)
        (*pending)[name] = call->Error(topic.status());
      done();
    };
    call->services().broker.EnsureTopic(call->Context(kAutoCreateWait),
                                        {names[i], call->options().auto_create_partitions},
                                        call->Then(std::move(created)));
  };
  ForEachItem(names.size(), create, [call, pending, request = std::move(request)] {
    RespondMetadata(*call, request, *pending);
  });
}

void HandleDescribeCluster(const CallPtr& call, const wire::DescribeClusterRequest& request) {
  if (const absl::Status admitted = call->services().topology.Admit(call->Context());
      !admitted.ok())
    return call->CloseConnection(admitted);
  wire::DescribeClusterResponse response;
  if (request.endpoint_type != response.endpoint_type) {
    response.error_code = ErrorCode::MISMATCHED_ENDPOINT_TYPE;
    response.error_message = "varve has no controller endpoints: connect to a broker instead";
    return call->Respond(std::move(response));
  }
  const Endpoints endpoints(*call);
  response.cluster_id = endpoints.cluster_id();
  response.controller_id = endpoints.controller_id();
  for (const auto& [node, endpoint] : endpoints.reachable())
    response.brokers.push_back({BrokerId(node), endpoint.host, endpoint.port});
  if (request.include_cluster_authorized_operations)
    response.cluster_authorized_operations = kAllClusterOperations;
  call->Respond(std::move(response));
}

}  // namespace

void AddMetadataApis(ApiTable& table) {
  table.Add<wire::MetadataRequest>(0, 13, HandleMetadata);
  table.Add<wire::DescribeClusterRequest>(0, 2, HandleDescribeCluster);
}

}  // namespace varve::server::kafka
