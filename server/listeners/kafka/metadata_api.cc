// The Kafka APIs that describe the cluster's brokers and topics.
#include <algorithm>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "server/api/broker_service.h"
#include "server/api/controller_call.h"
#include "server/kafka_protocol/wire/describe_cluster.h"
#include "server/kafka_protocol/wire/describe_topic_partitions.h"
#include "server/kafka_protocol/wire/metadata.h"
#include "server/listeners/kafka/admin_apis.h"
#include "server/listeners/kafka/client_redirect.h"
#include "server/listeners/kafka/endpoints.h"
#include "server/listeners/kafka/offset_commit_watch.h"

namespace varve::server::kafka {
namespace {

using MetadataTopic = wire::MetadataResponse::MetadataResponseTopic;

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
      if (!endpoints.IsLive(node)) {
        partition.offline_replicas.push_back(BrokerId(node));
      } else if (std::count(route.lagging.begin(), route.lagging.end(), node) == 0) {
        partition.isr_nodes.push_back(BrokerId(node));
      }
    }
  }
  return topic;
}

// A client without the right learns neither the name behind an id, nor whether a name exists.
MetadataTopic DescribeTopicWithId(const Call& call, const Endpoints& endpoints, TopicId id) {
  const auto found = call.services().topology.FindTopicById(id);
  const ErrorCode error = found ? call.AuthorizeTopic(found->name) : ErrorCode::UNKNOWN_TOPIC_ID;
  if (error != ErrorCode::NONE) return {.error_code = error, .topic_id = id};
  return DescribeRoutes(call.services().topology, endpoints, *found);
}

MetadataTopic DescribeTopicWithName(const Call& call, const Endpoints& endpoints,
                                    const std::string& name, const PendingTopics& pending) {
  if (const ErrorCode denied = call.AuthorizeTopic(name); denied != ErrorCode::NONE)
    return {.error_code = denied, .name = name};
  const auto found = call.services().topology.FindTopic(name);
  if (found.ok()) return DescribeRoutes(call.services().topology, endpoints, *found);
  const auto creating = pending.find(name);
  if (creating == pending.end()) call.CountRefusal(ReasonOf(found.status()));
  return {.error_code = creating != pending.end() ? creating->second : call.Error(found.status()),
          .name = name};
}

// Each topic is described once, so that repeating a name cannot inflate the response.
std::vector<MetadataTopic> DescribeRequested(const Call& call, const Endpoints& endpoints,
                                             const wire::MetadataRequest& request,
                                             const PendingTopics& pending) {
  const Topology& topology = call.services().topology;
  std::vector<MetadataTopic> topics;
  if (!request.topics || (call.version() == 0 && request.topics->empty())) {
    for (const TopicSummary& summary : topology.Topics())
      if (call.MayDescribeTopic(summary.name))
        topics.push_back(DescribeRoutes(topology, endpoints, summary));
    return topics;
  }
  std::set<std::string> names;
  std::set<TopicId> ids;
  for (const auto& wanted : *request.topics) {
    if (!wanted.topic_id.empty() || !wanted.name) {
      if (ids.insert(wanted.topic_id).second)
        topics.push_back(DescribeTopicWithId(call, endpoints, wanted.topic_id));
    } else if (names.insert(*wanted.name).second) {
      topics.push_back(DescribeTopicWithName(call, endpoints, *wanted.name, pending));
    }
  }
  return topics;
}

int32_t ClusterOperations(const Call& call) {
  return call.Allows(Operation::kDescribe, kClusterResource)
             ? call.AuthorizedOperations(kClusterResource)
             : 0;
}

void RespondMetadata(Call& call, const wire::MetadataRequest& request,
                     const PendingTopics& pending) {
  const Endpoints endpoints(call);
  wire::MetadataResponse response;
  const bool watched = call.ConnectionState<OffsetCommitWatch>()->may_await_former_coordinator();
  for (const auto& [node, endpoint] : endpoints.Listed(watched))
    response.brokers.push_back({BrokerId(node), endpoint.host, endpoint.port, endpoint.rack});
  response.cluster_id = endpoints.cluster_id();
  response.controller_id = endpoints.controller_id();
  response.topics = DescribeRequested(call, endpoints, request, pending);
  for (MetadataTopic& topic : response.topics)
    if (request.include_topic_authorized_operations && topic.error_code == ErrorCode::NONE)
      topic.topic_authorized_operations =
          call.AuthorizedOperations({Resource::Kind::kTopic, *topic.name});
  if (request.include_cluster_authorized_operations)
    response.cluster_authorized_operations = ClusterOperations(call);
  call.ConnectionState<ClientRedirect>()->NoteMetadata(call, endpoints, response);
  call.Respond(std::move(response));
}

PendingTopics TopicsToCreate(const Call& call, const wire::MetadataRequest& request) {
  PendingTopics pending;
  if (!request.topics || !request.allow_auto_topic_creation ||
      !call.settings().Flag(ClusterSetting::kAutoCreateTopics))
    return pending;
  for (const auto& wanted : *request.topics) {
    if (!wanted.name || !wanted.topic_id.empty() || !call.MayDescribeTopic(*wanted.name)) continue;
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
  if (!AdmitLookUp(*call)) return;
  const auto pending = std::make_shared<PendingTopics>(TopicsToCreate(*call, request));
  std::vector<std::string> names;
  for (const auto& entry : *pending)
    if (names.size() < kMaxAutoCreatedTopics) names.push_back(entry.first);
  const auto create = [call, pending, names](size_t i, Task done) {
    auto created = [call, pending, name = names[i],
                    done = std::move(done)](const absl::StatusOr<TopicRef>& topic) mutable {
      const Reason reason = ReasonOf(topic.status());
      if (!topic.ok() && !InfoOf(reason).retryable && reason != Reason::TOPIC_EXISTS)
        (*pending)[name] = call->Error(topic.status());
      done();
    };
    call->services().broker.CallController(
        call->Context(kAutoCreateWait),
        EnsureTopicCall(names[i], static_cast<uint32_t>(call->settings().Number(
                                      ClusterSetting::kAutoCreatePartitions))),
        call->Then(std::move(created)));
  };
  ForEachItem(names.size(), create, [call, pending, request = std::move(request)] {
    RespondMetadata(*call, request, *pending);
  });
}

void HandleDescribeCluster(const CallPtr& call, const wire::DescribeClusterRequest& request) {
  if (!AdmitLookUp(*call)) return;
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
    response.brokers.push_back({BrokerId(node), endpoint.host, endpoint.port, endpoint.rack});
  if (request.include_fenced_brokers)
    for (const auto& [node, endpoint] : endpoints.silent())
      response.brokers.push_back(
          {BrokerId(node), endpoint.host, endpoint.port, endpoint.rack, /*is_fenced=*/true});
  if (request.include_cluster_authorized_operations)
    response.cluster_authorized_operations = ClusterOperations(*call);
  call->Respond(std::move(response));
}

using PagedTopic = wire::DescribeTopicPartitionsResponse::DescribeTopicPartitionsResponseTopic;

// Copies the partitions from `first` up to `end`.
PagedTopic PageOfTopic(const Call& call, MetadataTopic topic, size_t first, size_t end) {
  PagedTopic page{.error_code = topic.error_code, .name = topic.name, .topic_id = topic.topic_id};
  if (topic.error_code != ErrorCode::NONE) return page;
  page.topic_authorized_operations =
      call.AuthorizedOperations({Resource::Kind::kTopic, *topic.name});
  page.partitions.reserve(end - first);
  for (size_t i = first; i < end; ++i) {
    auto& from = topic.partitions[i];
    // The Java client fails on null lists of eligible replicas.
    page.partitions.push_back({ErrorCode::NONE, from.partition_index, from.leader_id,
                               from.leader_epoch, std::move(from.replica_nodes),
                               std::move(from.isr_nodes), std::vector<int32_t>{},
                               std::vector<int32_t>{}, std::move(from.offline_replicas)});
  }
  return page;
}

// KIP-966: the topics in order of name, in pages of a limited number of partitions.
void HandleDescribeTopicPartitions(const CallPtr& call,
                                   const wire::DescribeTopicPartitionsRequest& request) {
  constexpr int32_t kMaxPartitionsPerPage = 2000;
  const Topology& topology = call->services().topology;
  if (!AdmitLookUp(*call)) return;
  std::set<std::string> names;
  for (const auto& wanted : request.topics) names.insert(wanted.name);
  const auto cursor = request.cursor.value_or(wire::DescribeTopicPartitionsRequest::Cursor{});
  wire::DescribeTopicPartitionsResponse response;
  if (cursor.partition_index < 0 ||
      (request.cursor && !names.empty() && !names.contains(cursor.topic_name))) {
    for (const std::string& name : names)
      response.topics.push_back({.error_code = ErrorCode::INVALID_REQUEST, .name = name});
    return call->Respond(std::move(response));
  }
  if (names.empty())
    for (const TopicSummary& summary : topology.Topics())
      if (call->MayDescribeTopic(summary.name)) names.insert(summary.name);
  const Endpoints endpoints(*call);
  auto left =
      static_cast<size_t>(std::clamp(request.response_partition_limit, 1, kMaxPartitionsPerPage));
  for (auto name = names.lower_bound(cursor.topic_name);
       name != names.end() && !response.next_cursor; ++name) {
    if (left == 0) {
      response.next_cursor = {*name, 0};
      break;
    }
    MetadataTopic topic = DescribeTopicWithName(*call, endpoints, *name, {});
    const size_t count = topic.partitions.size();
    const size_t first = *name == cursor.topic_name
                             ? std::min(count, static_cast<size_t>(cursor.partition_index))
                             : 0;
    const size_t end = std::min(count, first + left);
    left -= end - first;
    if (end < count) response.next_cursor = {*name, static_cast<int32_t>(end)};
    response.topics.push_back(PageOfTopic(*call, std::move(topic), first, end));
  }
  call->Respond(std::move(response));
}

}  // namespace

void AddMetadataApis(ApiTable& table) {
  table.Add<wire::MetadataRequest>(0, 13, HandleMetadata);
  table.Add<wire::DescribeClusterRequest>(0, 2, HandleDescribeCluster);
  table.Add<wire::DescribeTopicPartitionsRequest>(0, 0, HandleDescribeTopicPartitions);
}

}  // namespace varve::server::kafka
