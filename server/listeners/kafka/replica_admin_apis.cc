// AlterPartitionReassignments, ListPartitionReassignments, ElectLeaders and the log directory.
#include <algorithm>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "server/api/admin_methods.h"
#include "server/api/broker_service.h"
#include "server/api/topology.h"
#include "server/cluster/internal_topics.h"
#include "server/cluster/topic_entry.h"
#include "server/kafka_protocol/wire/alter_partition_reassignments.h"
#include "server/kafka_protocol/wire/alter_replica_log_dirs.h"
#include "server/kafka_protocol/wire/describe_log_dirs.h"
#include "server/kafka_protocol/wire/elect_leaders.h"
#include "server/kafka_protocol/wire/list_partition_reassignments.h"
#include "server/listeners/kafka/admin_apis.h"
#include "server/listeners/kafka/endpoints.h"
#include "varve/v1/cluster.pb.h"

namespace varve::server::kafka {
namespace {

using ReassignResponse = wire::AlterPartitionReassignmentsResponse;
using ElectionResult = wire::ElectLeadersResponse::PartitionResult;
// Partition numbers by topic.
using PartitionSelection = std::map<std::string, std::set<int32_t>>;

constexpr int8_t kPreferredElection = 0;
constexpr int8_t kUncleanElection = 1;
constexpr Nanos kElectionPollInterval = 100 * kMillisecond;
// A replica that has not taken over by then lags behind, or its broker declines to lead.
constexpr Nanos kElectionPatience = 5 * kSecond;

// The partitions that a request lists; for a null list, all that exist.
template <class Topic>
PartitionSelection SelectPartitions(const Topology& topology,
                                    const std::optional<std::vector<Topic>>& topics,
                                    std::string Topic::*name,
                                    std::vector<int32_t> Topic::*partitions) {
  PartitionSelection selected;
  if (topics) {
    for (const Topic& topic : *topics)
      selected[topic.*name].insert((topic.*partitions).begin(), (topic.*partitions).end());
    return selected;
  }
  for (const TopicSummary& topic : topology.Topics())
    for (uint32_t i = 0; i < topic.partitions; ++i)
      selected[topic.name].insert(static_cast<int32_t>(i));
  return selected;
}

// For the APIs that need a right on the cluster. Returns whether it has responded with a denial.
template <class Response>
bool RespondIfDenied(Call& call) {
  Response response;
  response.error_code = call.Error(call.Authorize(kClusterResource));
  if (response.error_code == ErrorCode::NONE) return false;
  call.Respond(std::move(response));
  return true;
}

void ReassignPartition(const CallPtr& call, const RequestContext& context, ControllerCall move,
                       ReassignResponse::ReassignablePartitionResponse* result, Task done) {
  const v1::MovePartitionRequest& asked = move.move_partition();
  const auto route = call->services().topology.Route(asked.topic(), PartitionId(asked.partition()));
  if (!route) {
    SetAdminError(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, "the partition does not exist", result);
    return done();
  }
  const bool forbidden_count =
      !move.kafka().any_count() &&
      static_cast<size_t>(asked.replica_nodes_size()) + route->removing.size() !=
          route->replicas.size();
  auto moved = [call, result, forbidden_count,
                done = std::move(done)](const absl::StatusOr<TopicRef>& reply) mutable {
    SetAdminStatus(
        *call, reply.status(), result,
        {{Reason::INVALID_REQUEST, ErrorCode::NO_REASSIGNMENT_IN_PROGRESS},
         {Reason::UNKNOWN_BROKER, ErrorCode::INVALID_REPLICA_ASSIGNMENT},
         {Reason::INVALID_REPLICATION, forbidden_count ? ErrorCode::INVALID_REPLICATION_FACTOR
                                                       : ErrorCode::INVALID_REPLICA_ASSIGNMENT}});
    done();
  };
  call->services().broker.CallController(context, std::move(move), call->Then(std::move(moved)));
}

void HandleAlterReassignments(const CallPtr& call,
                              const wire::AlterPartitionReassignmentsRequest& request) {
  if (RespondIfDenied<ReassignResponse>(*call)) return;
  struct Move {
    ControllerCall request;
    size_t topic, partition;  // positions in the response
  };
  const auto response = std::make_shared<ReassignResponse>();
  const auto moves = std::make_shared<std::vector<Move>>();
  response->allow_replication_factor_change = request.allow_replication_factor_change;
  for (const auto& topic : request.topics) {
    auto& results = response->responses.emplace_back();
    results.name = topic.name;
    // A name that is too long for a topic must not be copied for each partition.
    const std::string name = call->services().topology.FindTopic(topic.name).ok() ? topic.name : "";
    for (const auto& partition : topic.partitions) {
      ControllerCall move;
      v1::MovePartitionRequest& asked = *move.mutable_move_partition();
      asked.set_topic(name);
      asked.set_partition(PartitionAt(partition.partition_index).value());
      if (partition.replicas)
        *asked.mutable_replica_nodes() = NodesOfBrokerIds(*partition.replicas);
      move.mutable_kafka()->set_cancel(!partition.replicas);
      move.mutable_kafka()->set_any_count(request.allow_replication_factor_change ||
                                          !partition.replicas);
      moves->push_back(
          {std::move(move), response->responses.size() - 1, results.partitions.size()});
      results.partitions.push_back({.partition_index = partition.partition_index});
    }
  }
  const auto start = [call, response, moves,
                      context = ControllerContext(*call, request.timeout_ms)](size_t i, Task done) {
    Move& move = (*moves)[i];
    ReassignPartition(call, context, std::move(move.request),
                      &response->responses[move.topic].partitions[move.partition],
                      [response, done = std::move(done)]() mutable { done(); });
  };
  ForEachItem(moves->size(), start, [call, response] { call->Respond(std::move(*response)); });
}

std::vector<int32_t> BrokerIdsOfNodes(const std::vector<NodeId>& nodes) {
  std::vector<int32_t> ids;
  ids.reserve(nodes.size());
  for (const NodeId node : nodes) ids.push_back(BrokerId(node));
  return ids;
}

void HandleListReassignments(const CallPtr& call,
                             const wire::ListPartitionReassignmentsRequest& request) {
  if (!AdmitLookUp(*call) || RespondIfDenied<wire::ListPartitionReassignmentsResponse>(*call))
    return;
  using Topic = wire::ListPartitionReassignmentsRequest::ListPartitionReassignmentsTopics;
  const Topology& topology = call->services().topology;
  wire::ListPartitionReassignmentsResponse response;
  for (const auto& [name, partitions] :
       SelectPartitions(topology, request.topics, &Topic::name, &Topic::partition_indexes)) {
    wire::ListPartitionReassignmentsResponse::OngoingTopicReassignment topic{.name = name};
    for (const int32_t index : partitions) {
      const auto route = topology.Route(name, PartitionAt(index));
      if (route && (!route->adding.empty() || !route->removing.empty()))
        topic.partitions.push_back({index, BrokerIdsOfNodes(route->replicas),
                                    BrokerIdsOfNodes(route->adding),
                                    BrokerIdsOfNodes(route->removing)});
    }
    if (!topic.partitions.empty()) response.topics.push_back(std::move(topic));
  }
  call->Respond(std::move(response));
}

// One partition's election of its preferred leader.
struct PreferredElection {
  CallPtr call;
  RequestContext context;
  v1::TransferLeaderRequest transfer;
  ElectionResult* result = nullptr;
  Task done;
};

// Asks for the transfer until this broker sees the new leader.
void AwaitPreferredLeader(PreferredElection election, const absl::Status& last) {
  const CallPtr call = election.call;
  const v1::TransferLeaderRequest transfer = election.transfer;
  const RequestContext context = election.context;
  const auto route =
      call->services().topology.Route(transfer.topic(), PartitionId(transfer.partition()));
  if (route && route->leader == NodeId(transfer.to_node())) return election.done();
  if (!route || call->clock().Now() >= context.deadline) {
    SetAdminError(ErrorCode::PREFERRED_LEADER_NOT_AVAILABLE,
                  StrCat("broker ", transfer.to_node(), " has not taken over",
                         last.ok() ? "" : ": ", MessageOf(last)),
                  election.result);
    return election.done();
  }
  auto asked = [call, election = std::move(election)](
                   const absl::StatusOr<v1::TransferLeaderReply>& reply) mutable {
    auto again = call->Then([election = std::move(election)](const absl::Status& status) mutable {
      AwaitPreferredLeader(std::move(election), status);
    });
    call->executor()->RunAt(
        call->clock().Now() + kElectionPollInterval,
        [again = std::move(again), status = reply.status()]() mutable { again(status); });
  };
  call->services().broker.CallAdmin(context, transfer,
                                    Reply<v1::TransferLeaderReply>(call->Then(std::move(asked))));
}

void ElectLeader(PreferredElection election, int8_t type) {
  const Call& call = *election.call;
  ElectionResult* result = election.result;
  const auto route = call.services().topology.Route(election.transfer.topic(),
                                                    PartitionId(election.transfer.partition()));
  if (!route || route->replicas.empty()) {
    SetAdminError(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, "the partition does not exist", result);
  } else if (type == kUncleanElection ? route->leader != NodeId{}
                                      : route->leader == route->replicas.front()) {
    SetAdminError(ErrorCode::ELECTION_NOT_NEEDED, "the partition needs no election", result);
  } else if (type == kUncleanElection) {
    SetAdminError(
        ErrorCode::ELIGIBLE_LEADERS_NOT_AVAILABLE,
        "only a majority of the replicas can elect a leader; if it is lost, see 'varved recover'",
        result);
  } else if (!Endpoints(call).IsLive(route->replicas.front())) {
    SetAdminError(ErrorCode::PREFERRED_LEADER_NOT_AVAILABLE, "the preferred leader is down",
                  result);
  } else {
    election.transfer.set_to_node(route->replicas.front().value());
    election.context.deadline =
        std::min(election.context.deadline, call.clock().Now() + kElectionPatience);
    return AwaitPreferredLeader(std::move(election), absl::OkStatus());
  }
  election.done();
}

// Version 0 has no error for the whole response, so each partition carries it too.
void DenyElections(Call& call, const wire::ElectLeadersRequest& request, ErrorCode code) {
  wire::ElectLeadersResponse response{.error_code = code};
  if (request.topic_partitions) {
    for (const auto& topic : *request.topic_partitions) {
      auto& results = response.replica_election_results.emplace_back();
      results.topic = topic.topic;
      for (const int32_t index : topic.partitions)
        results.partition_result.push_back({.partition_id = index, .error_code = code});
    }
  }
  call.Respond(std::move(response));
}

void HandleElectLeaders(const CallPtr& call, const wire::ElectLeadersRequest& request) {
  if (!AdmitLookUp(*call)) return;
  if (const absl::Status allowed = call->Authorize(kClusterResource); !allowed.ok())
    return DenyElections(*call, request, call->Error(allowed));
  const auto response = std::make_shared<wire::ElectLeadersResponse>();
  if (request.election_type != kPreferredElection && request.election_type != kUncleanElection) {
    response->error_code = ErrorCode::INVALID_REQUEST;
    return call->Respond(std::move(*response));
  }
  using Topic = wire::ElectLeadersRequest::TopicPartitions;
  auto& topics = response->replica_election_results;
  std::vector<std::pair<size_t, size_t>> positions;  // of each partition in the response
  for (const auto& [name, partitions] :
       SelectPartitions(call->services().topology, request.topic_partitions, &Topic::topic,
                        &Topic::partitions)) {
    topics.push_back({.topic = name});
    for (const int32_t index : partitions) {
      positions.emplace_back(topics.size() - 1, topics.back().partition_result.size());
      topics.back().partition_result.push_back({.partition_id = index});
    }
  }
  const size_t count = positions.size();
  const auto start = [call, response, positions = std::move(positions),
                      type = request.election_type,
                      context = ControllerContext(*call, request.timeout_ms)](size_t i, Task done) {
    auto& topic = response->replica_election_results[positions[i].first];
    ElectionResult* result = &topic.partition_result[positions[i].second];
    v1::TransferLeaderRequest transfer;
    transfer.set_topic(topic.topic);
    transfer.set_partition(PartitionAt(result->partition_id).value());
    ElectLeader({call, context, std::move(transfer), result,
                 [response, done = std::move(done)]() mutable { done(); }},
                type);
  };
  ForEachItem(count, start, [call, response, all = !request.topic_partitions] {
    // Of all partitions, Kafka reports only those that needed an election.
    if (all)
      for (auto& topic : response->replica_election_results)
        std::erase_if(topic.partition_result, [](const ElectionResult& result) {
          return result.error_code == ErrorCode::ELECTION_NOT_NEEDED;
        });
    call->Respond(std::move(*response));
  });
}

// Pages through this broker's replicas and adds the selected ones to its only log directory.
void CollectLogDir(const CallPtr& call, PartitionSelection selected,
                   wire::DescribeLogDirsResponse response, std::string page_token) {
  auto collect = [call, selected = std::move(selected), response = std::move(response)](
                     const absl::StatusOr<v1::DescribePartitionsReply>& page) mutable {
    if (!page.ok()) return call->CloseConnection(page.status());
    auto& topics = response.results.front().topics;
    for (const v1::PartitionStatus& replica : page->partitions()) {
      const auto index = static_cast<int32_t>(replica.partition());
      const auto wanted = selected.find(replica.topic());
      if (wanted == selected.end() || !wanted->second.contains(index) ||
          IsInternalTopic(replica.topic()))
        continue;
      if (topics.empty() || topics.back().name != replica.topic())
        topics.push_back({.name = replica.topic()});
      topics.back().partitions.push_back(
          {index, static_cast<int64_t>(replica.size_bytes()),
           std::max<int64_t>(replica.high_watermark() - replica.log_end(), 0)});
    }
    if (page->next_page_token().empty()) return call->Respond(std::move(response));
    CollectLogDir(call, std::move(selected), std::move(response), page->next_page_token());
  };
  v1::DescribePartitionsRequest request;
  request.set_page_token(std::move(page_token));
  call->services().broker.CallAdmin(
      call->Context(), std::move(request),
      Reply<v1::DescribePartitionsReply>(call->Then(std::move(collect))));
}

void HandleDescribeLogDirs(const CallPtr& call, const wire::DescribeLogDirsRequest& request) {
  if (!AdmitLookUp(*call) || RespondIfDenied<wire::DescribeLogDirsResponse>(*call)) return;
  using Topic = wire::DescribeLogDirsRequest::DescribableLogDirTopic;
  const Topology& topology = call->services().topology;
  const StorageSummary storage = topology.Storage();
  wire::DescribeLogDirsResponse response;
  response.results.push_back(
      {.error_code = storage.failed ? ErrorCode::KAFKA_STORAGE_ERROR : ErrorCode::NONE,
       .log_dir = storage.path,
       .total_bytes = storage.total_bytes,
       .usable_bytes = storage.usable_bytes});
  CollectLogDir(call, SelectPartitions(topology, request.topics, &Topic::topic, &Topic::partitions),
                std::move(response), "");
}

// A broker has one log directory, so nothing moves. The plans of kafka-reassign-partitions name
// that directory, and the tool asks until the replica has been assigned to this broker.
void HandleAlterReplicaLogDirs(const CallPtr& call,
                               const wire::AlterReplicaLogDirsRequest& request) {
  if (!AdmitLookUp(*call)) return;
  const Topology& topology = call->services().topology;
  const NodeId self = topology.Cluster().self;
  const std::string path = topology.Storage().path;
  const ErrorCode denied = call->Error(call->Authorize(kClusterResource));
  const auto error_of = [&](const std::string& dir, const std::string& topic, int32_t index) {
    if (denied != ErrorCode::NONE) return denied;
    if (dir != path) return ErrorCode::LOG_DIR_NOT_FOUND;
    const auto route = topology.Route(topic, PartitionAt(index));
    return route && std::ranges::count(route->replicas, self) > 0
               ? ErrorCode::NONE
               : ErrorCode::REPLICA_NOT_AVAILABLE;
  };
  wire::AlterReplicaLogDirsResponse response;
  for (const auto& dir : request.dirs) {
    for (const auto& topic : dir.topics) {
      auto& result = response.results.emplace_back();
      result.topic_name = topic.name;
      for (const int32_t index : topic.partitions)
        result.partitions.push_back({index, error_of(dir.path, topic.name, index)});
    }
  }
  call->Respond(std::move(response));
}

}  // namespace

void AddReplicaAdminApis(ApiTable& table) {
  table.Add<wire::AlterPartitionReassignmentsRequest>(0, 1, HandleAlterReassignments);
  table.Add<wire::ListPartitionReassignmentsRequest>(0, 0, HandleListReassignments);
  table.Add<wire::ElectLeadersRequest>(0, 2, HandleElectLeaders);
  table.Add<wire::AlterReplicaLogDirsRequest>(1, 2, HandleAlterReplicaLogDirs);
  table.Add<wire::DescribeLogDirsRequest>(1, 5, HandleDescribeLogDirs);
}

}  // namespace varve::server::kafka
