// The Kafka APIs for committed offsets: OffsetCommit, TxnOffsetCommit, OffsetFetch, OffsetDelete.
#include <algorithm>
#include <iterator>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "common/base/limits.h"
#include "server/api/kafka_group_service.h"
#include "server/kafka_protocol/wire/offset_commit.h"
#include "server/kafka_protocol/wire/offset_delete.h"
#include "server/kafka_protocol/wire/offset_fetch.h"
#include "server/kafka_protocol/wire/txn_offset_commit.h"
#include "server/listeners/kafka/admin_apis.h"
#include "server/listeners/kafka/offset_commit_watch.h"

namespace varve::server::kafka {
namespace {

// The service copies a topic's name for each of its partitions. A name that is too long for any
// topic is cut, and is still too long afterwards.
std::string BoundedTopicName(const std::string& name) {
  return name.substr(0, limits::kMaxTopicNameBytes + 1);
}

// Kafka's unknown leader epoch is -1, and varve's is 0.
uint32_t StoredLeaderEpoch(int32_t epoch) {
  return epoch == 0 ? kKafkaLeaderEpochZero : static_cast<uint32_t>(std::max(0, epoch));
}

template <class Topics>
std::vector<CommitOffsetsRequest::Item> CommitItemsOf(Topics& topics) {
  std::vector<CommitOffsetsRequest::Item> items;
  for (auto& topic : topics)
    for (auto& one : topic.partitions)
      items.push_back({BoundedTopicName(topic.name), std::nullopt, PartitionAt(one.partition_index),
                       Offset(one.committed_offset), std::move(one.committed_metadata).value_or(""),
                       StoredLeaderEpoch(one.committed_leader_epoch)});
  return items;
}

using ToErrorCode = ErrorCode (*)(const Call&, const absl::Status&);

// Lists every partition of the request, with its own error or that of the whole call.
template <class Response, class Topics>
Response PerPartitionResponse(const Call& call, Topics topics,
                              const absl::StatusOr<CommitOffsetsReply>& reply,
                              ToErrorCode to_code) {
  Response response;
  size_t next = 0;
  for (auto& topic : topics) {
    auto& out = response.topics.emplace_back();
    out.name = std::move(topic.name);
    for (const auto& one : topic.partitions)
      out.partitions.push_back(
          {one.partition_index,
           to_code(call, reply.ok() ? reply->results[next++].status : reply.status())});
  }
  return response;
}

// Removes the topics that the client may not use from a request, and returns them. If the service
// is going to deny the whole request, all topics stay and get that error.
template <class Topic>
std::vector<Topic> TakeDeniedTopics(const Call& call, bool request_allowed,
                                    std::vector<Topic>* topics) {
  if (!request_allowed) return {};
  const auto first = std::stable_partition(
      topics->begin(), topics->end(),
      [&call](const Topic& topic) { return call.AuthorizeTopic(topic.name) == ErrorCode::NONE; });
  std::vector<Topic> denied(std::make_move_iterator(first), std::make_move_iterator(topics->end()));
  topics->erase(first, topics->end());
  return denied;
}

template <class Response, class Topics>
Response WithDeniedTopics(const Topics& denied, Response response) {
  for (const auto& topic : denied) {
    auto& out = response.topics.emplace_back();
    out.name = topic.name;
    for (const auto& one : topic.partitions)
      out.partitions.push_back({one.partition_index, ErrorCode::TOPIC_AUTHORIZATION_FAILED});
  }
  return response;
}

bool MayUseGroup(const Call& call, Operation operation, const std::string& group) {
  return call.Allows(operation, {Resource::Kind::kGroup, group});
}

// `commit` has the fields that only one of the two requests has.
template <class Request>
void CommitAllowedOffsets(const CallPtr& call, Request request, bool request_allowed,
                          KafkaCommitRequest commit, ToErrorCode to_code) {
  using Response = typename Request::Response;
  auto denied = TakeDeniedTopics(*call, request_allowed, &request.topics);
  if (request.topics.empty() && !denied.empty())
    return call->Respond(WithDeniedTopics(denied, Response{}));
  commit.group = std::move(request.group_id);
  commit.id = {std::move(request.member_id), request.group_instance_id.value_or("")};
  commit.offsets = CommitItemsOf(request.topics);
  call->services().groups.kafka().CommitOffsets(
      call->Context(), std::move(commit),
      call->Then([call, to_code, denied = std::move(denied), topics = std::move(request.topics)](
                     const absl::StatusOr<CommitOffsetsReply>& reply) mutable {
        call->Respond(WithDeniedTopics(
            denied, PerPartitionResponse<Response>(*call, std::move(topics), reply, to_code)));
      }));
}

ErrorCode OffsetCommitError(const Call& call, const absl::Status& status) {
  return call.Error(status, {{Reason::REQUEST_TOO_LARGE, ErrorCode::INVALID_COMMIT_OFFSET_SIZE}});
}

void HandleOffsetCommit(const CallPtr& call, wire::OffsetCommitRequest request) {
  const bool allowed = MayUseGroup(*call, Operation::kRead, request.group_id);
  KafkaCommitRequest commit;
  commit.generation = request.generation_id_or_member_epoch;
  CommitAllowedOffsets(call, std::move(request), allowed, std::move(commit), OffsetCommitError);
}

// Every client retries COORDINATOR_LOAD_IN_PROGRESS from this API; not all of them retry
// CONCURRENT_TRANSACTIONS. Kafka fences a producer whose transaction has timed out. Version 4 adds
// TRANSACTION_ABORTABLE.
ErrorCode TxnOffsetCommitError(const Call& call, const absl::Status& status) {
  const ErrorCode not_open =
      call.version() >= 4 ? ErrorCode::TRANSACTION_ABORTABLE : ErrorCode::INVALID_TXN_STATE;
  return call.Error(status,
                    {{Reason::REQUEST_TOO_LARGE, ErrorCode::INVALID_COMMIT_OFFSET_SIZE},
                     {Reason::STALE_COMMIT, ErrorCode::ILLEGAL_GENERATION},
                     {Reason::CONCURRENT_TRANSACTIONS, ErrorCode::COORDINATOR_LOAD_IN_PROGRESS},
                     {Reason::UNKNOWN_TRANSACTION, ErrorCode::INVALID_PRODUCER_ID_MAPPING},
                     {Reason::TRANSACTION_ABORTED, ErrorCode::INVALID_PRODUCER_EPOCH},
                     {Reason::INVALID_TRANSACTION_STATE, not_open}});
}

void HandleTxnOffsetCommit(const CallPtr& call, wire::TxnOffsetCommitRequest request) {
  call->ConnectionState<OffsetCommitWatch>()->NoteTransactional();
  const bool allowed =
      MayUseGroup(*call, Operation::kRead, request.group_id) &&
      call->Allows(Operation::kWrite, {Resource::Kind::kTransactionalId, request.transactional_id});
  KafkaCommitRequest commit;
  commit.generation = request.generation_id;
  commit.transaction = OffsetTransaction{std::move(request.transactional_id),
                                         {request.producer_id, request.producer_epoch}};
  commit.joins_transaction = call->version() >= 5;
  CommitAllowedOffsets(call, std::move(request), allowed, std::move(commit), TxnOffsetCommitError);
}

void HandleOffsetDelete(const CallPtr& call, wire::OffsetDeleteRequest request) {
  if (const absl::Status allowed = call->Authorize({Resource::Kind::kGroup, request.group_id});
      !allowed.ok())
    return call->Respond(wire::OffsetDeleteResponse{.error_code = call->Error(allowed)});
  auto denied = TakeDeniedTopics(*call, true, &request.topics);
  if (request.topics.empty() && !denied.empty())
    return call->Respond(WithDeniedTopics(denied, wire::OffsetDeleteResponse{}));
  DeleteOffsetsRequest deletion{std::move(request.group_id), {}};
  for (const auto& topic : request.topics) {
    deletion.topics.push_back({BoundedTopicName(topic.name), std::nullopt, {}});
    for (const auto& one : topic.partitions)
      deletion.topics.back().partitions.push_back(PartitionAt(one.partition_index));
  }
  call->services().groups.kafka().DeleteOffsets(
      call->Context(), std::move(deletion),
      call->Then([call, denied = std::move(denied), topics = std::move(request.topics)](
                     const absl::StatusOr<CommitOffsetsReply>& reply) mutable {
        if (!reply.ok()) topics.clear();
        auto response = PerPartitionResponse<wire::OffsetDeleteResponse>(
            *call, std::move(topics), reply,
            [](const Call& asked, const absl::Status& status) { return asked.Error(status); });
        response.error_code = call->Error(reply.status());
        call->Respond(WithDeniedTopics(denied, std::move(response)));
      }));
}

// --- OffsetFetch. From version 8 a request names several groups, in structs with the same fields.

template <class Group>
KafkaFetchOffsetsRequest FetchOffsetsRequestOf(const Group& group, bool require_stable) {
  KafkaFetchOffsetsRequest fetch{group.group_id, std::nullopt, require_stable};
  if (!group.topics) return fetch;
  fetch.topics.emplace();
  for (const auto& topic : *group.topics) {
    fetch.topics->push_back({BoundedTopicName(topic.name), std::nullopt, {}});
    for (const int32_t index : topic.partition_indexes)
      fetch.topics->back().partitions.push_back(PartitionAt(index));
  }
  return fetch;
}

template <class Group>
void AddFetchedOffsets(const Call& call, absl::StatusOr<FetchOffsetsReply> reply, Group* group) {
  group->error_code = call.Error(reply.status());
  if (!reply.ok()) return;
  for (FetchedOffset& one : reply->offsets) {
    if (group->topics.empty() || group->topics.back().name != one.topic)
      group->topics.emplace_back().name = std::move(one.topic);
    auto& out = group->topics.back().partitions.emplace_back();
    out.partition_index = static_cast<int32_t>(one.partition.value());
    out.error_code = call.Error(one.status);
    out.committed_offset = one.committed ? one.committed->offset.value() : -1;
    out.metadata = one.committed ? std::move(one.committed->metadata) : "";
    if (one.committed && one.committed->leader_epoch != 0)
      out.committed_leader_epoch =
          static_cast<int32_t>(one.committed->leader_epoch & ~kKafkaLeaderEpochZero);
  }
}

template <class Group>
auto TakeDeniedFetches(const Call& call, Group* group) {
  const bool allowed = MayUseGroup(call, Operation::kDescribe, group->group_id);
  using Topics = typename decltype(Group::topics)::value_type;
  return group->topics ? TakeDeniedTopics(call, allowed, &*group->topics) : Topics{};
}

template <class Topics, class Group>
void AddFailedFetches(const Topics& topics, ErrorCode code, Group* group) {
  for (const auto& topic : topics) {
    group->topics.emplace_back().name = topic.name;
    for (const int32_t index : topic.partition_indexes)
      group->topics.back().partitions.push_back({index, -1, -1, "", code});
  }
}

// Version 1 has no error for the whole response, so each partition carries it.
void FetchOffsetsOfOneGroup(const CallPtr& call, wire::OffsetFetchRequest request) {
  auto denied = TakeDeniedFetches(*call, &request);
  KafkaFetchOffsetsRequest fetch = FetchOffsetsRequestOf(request, request.require_stable);
  call->services().groups.kafka().FetchOffsets(
      call->Context(), std::move(fetch),
      call->Then([call, denied = std::move(denied),
                  topics = std::move(request.topics)](absl::StatusOr<FetchOffsetsReply> reply) {
        wire::OffsetFetchResponse response;
        AddFetchedOffsets(*call, std::move(reply), &response);
        if (call->version() == 1 && response.error_code != ErrorCode::NONE && topics)
          AddFailedFetches(*topics, response.error_code, &response);
        AddFailedFetches(denied, ErrorCode::TOPIC_AUTHORIZATION_FAILED, &response);
        call->Respond(std::move(response));
      }));
}

// A group that is named twice is answered once.
void HandleOffsetFetch(const CallPtr& call, wire::OffsetFetchRequest request) {
  if (call->version() < 8) return FetchOffsetsOfOneGroup(call, std::move(request));
  RemoveRepeated(&request.groups, [](const auto& group) { return group.group_id; });
  const auto run = [call, stable = request.require_stable](auto& group, auto* out, Task done) {
    out->group_id = group.group_id;
    AddFailedFetches(TakeDeniedFetches(*call, &group), ErrorCode::TOPIC_AUTHORIZATION_FAILED, out);
    call->services().groups.kafka().FetchOffsets(
        call->Context(), FetchOffsetsRequestOf(group, stable),
        call->Then(
            [call, out, done = std::move(done)](absl::StatusOr<FetchOffsetsReply> reply) mutable {
              AddFetchedOffsets(*call, std::move(reply), out);
              done();
            }));
  };
  RespondPerItem(call, std::move(request.groups), &wire::OffsetFetchResponse::groups, run);
}

}  // namespace

void AddGroupOffsetApis(ApiTable& table) {
  table.Add<wire::OffsetCommitRequest>(2, 9, HandleOffsetCommit);
  table.Add<wire::OffsetFetchRequest>(1, 9, HandleOffsetFetch);
  table.Add<wire::OffsetDeleteRequest>(0, 0, HandleOffsetDelete);
  table.Add<wire::TxnOffsetCommitRequest>(0, 5, HandleTxnOffsetCommit);
}

}  // namespace varve::server::kafka
