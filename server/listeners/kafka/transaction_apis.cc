// The Kafka APIs with which producers get their ids and run transactions.
#include <algorithm>
#include <set>
#include <string>
#include <string_view>
#include <utility>

#include "server/api/controller_call.h"
#include "server/api/topology.h"
#include "server/api/transaction_service.h"
#include "server/kafka_protocol/wire/add_offsets_to_txn.h"
#include "server/kafka_protocol/wire/add_partitions_to_txn.h"
#include "server/kafka_protocol/wire/end_txn.h"
#include "server/kafka_protocol/wire/init_producer_id.h"
#include "server/listeners/kafka/api_table.h"
#include "server/listeners/kafka/offset_commit_watch.h"
#include "server/transactions/transaction_limits.h"

namespace varve::server::kafka {
namespace {

// From this version on, EndTxn advances the epoch (KIP-890), as the native protocol does.
constexpr int16_t kEndTxnAdvancesEpoch = 5;

ErrorCode TransactionError(const Call& call, const absl::Status& status) {
  // While a cluster is being upgraded, the producer retries until every broker knows the formats.
  return call.Error(status,
                    {{Reason::UNSUPPORTED_FEATURE, ErrorCode::COORDINATOR_NOT_AVAILABLE},
                     {Reason::UNKNOWN_TRANSACTION, ErrorCode::INVALID_PRODUCER_ID_MAPPING}});
}

// Kafka fences a classic producer whose transaction a timeout or an operator has aborted.
ErrorCode AddError(const Call& call, const absl::Status& status) {
  const Reason reason = ReasonOf(status);
  if (reason != Reason::TRANSACTION_ABORTED && reason != Reason::TRANSACTION_COMMITTED)
    return TransactionError(call, status);
  return call.Error(MakeError(Reason::PRODUCER_FENCED, MessageOf(status)));
}

void RefuseInit(Call& call, ErrorCode code) {
  call.Respond(wire::InitProducerIdResponse{.error_code = code, .producer_epoch = -1});
}

void RespondInit(Call& call, const absl::StatusOr<InitProducerReply>& got) {
  if (!got.ok()) return RefuseInit(call, TransactionError(call, got.status()));
  call.Respond(wire::InitProducerIdResponse{.producer_id = got->producer_id,
                                            .producer_epoch = got->producer_epoch});
}

// Every call gets a new producer id. There is no coordinator that the client could look up instead.
void InitIdempotentProducer(const CallPtr& call) {
  const Security* security = call->services().security;
  if (security != nullptr &&
      !security->AllowsAny(call->Context(), Operation::kWrite, Resource::Kind::kTopic)) {
    const absl::Status allowed = call->Authorize(kClusterResource);
    if (!allowed.ok()) return RespondInit(*call, allowed);
  }
  call->services().broker.InitProducer(
      call->Context(), {}, call->Then([call](const absl::StatusOr<InitProducerReply>& got) {
        if (!got.ok() && InfoOf(ReasonOf(got.status())).retryable)
          return RefuseInit(*call, ErrorCode::COORDINATOR_LOAD_IN_PROGRESS);
        RespondInit(*call, got);
      }));
}

void HandleInitProducerId(const CallPtr& call, wire::InitProducerIdRequest request) {
  const ProducerPair current{request.producer_id, request.producer_epoch};
  if (current != ProducerPair{} && (current.producer < 0 || current.epoch < 0))
    return RefuseInit(*call, ErrorCode::INVALID_REQUEST);
  if (!request.transactional_id) return InitIdempotentProducer(call);
  call->ConnectionState<OffsetCommitWatch>()->NoteTransactional();
  if (request.transactional_id->empty()) return RefuseInit(*call, ErrorCode::INVALID_REQUEST);
  const Nanos timeout = request.transaction_timeout_ms * kMillisecond;
  if (timeout <= 0 || timeout > call->settings().Duration(ClusterSetting::kMaxTransactionTimeout))
    return RefuseInit(*call, ErrorCode::INVALID_TRANSACTION_TIMEOUT);
  call->services().transactions.InitTransactions(
      call->Context(),
      {*std::move(request.transactional_id), std::max(timeout, kMinTransactionTimeout), current},
      call->Then(
          [call](const absl::StatusOr<InitProducerReply>& got) { RespondInit(*call, got); }));
}

void RespondPerAddedPartition(Call& call, const wire::AddPartitionsToTxnRequest& request,
                              absl::FunctionRef<ErrorCode(const std::string&, int32_t)> code_of) {
  wire::AddPartitionsToTxnResponse response;
  for (const auto& topic : request.v3_and_below_topics) {
    auto& result = response.results_by_topic_v3_and_below.emplace_back();
    result.name = topic.name;
    for (const int32_t index : topic.partitions)
      result.results_by_partition.push_back({index, code_of(topic.name, index)});
  }
  call.Respond(std::move(response));
}

void RespondAdded(Call& call, const wire::AddPartitionsToTxnRequest& request,
                  const absl::StatusOr<AddToTransactionReply>& got) {
  const bool incomplete = got.ok() && !got->unknown.empty();
  const ErrorCode code =
      incomplete ? ErrorCode::OPERATION_NOT_ATTEMPTED : AddError(call, got.status());
  RespondPerAddedPartition(call, request, [&](const std::string& topic, int32_t index) {
    const bool unknown = incomplete && got->unknown.contains({topic, PartitionAt(index)});
    return unknown ? ErrorCode::UNKNOWN_TOPIC_OR_PARTITION : code;
  });
}

// One denied topic keeps all partitions from being added, as in Kafka. Returns whether it has
// responded.
bool RefuseDeniedAddition(Call& call, const wire::AddPartitionsToTxnRequest& request) {
  const absl::Status allowed =
      call.Authorize({Resource::Kind::kTransactionalId, request.v3_and_below_transactional_id});
  if (!allowed.ok()) {
    RespondAdded(call, request, allowed);
    return true;
  }
  std::set<std::string_view> denied;
  for (const auto& topic : request.v3_and_below_topics)
    if (call.AuthorizeTopic(topic.name) != ErrorCode::NONE) denied.insert(topic.name);
  if (denied.empty()) return false;
  RespondPerAddedPartition(call, request, [&](const std::string& topic, int32_t /*index*/) {
    return denied.contains(topic) ? ErrorCode::TOPIC_AUTHORIZATION_FAILED
                                  : ErrorCode::OPERATION_NOT_ATTEMPTED;
  });
  return true;
}

void HandleAddPartitionsToTxn(const CallPtr& call, wire::AddPartitionsToTxnRequest request) {
  if (RefuseDeniedAddition(*call, request)) return;
  AddToTransactionRequest add;
  add.id = request.v3_and_below_transactional_id;
  add.pair = {request.v3_and_below_producer_id, request.v3_and_below_producer_epoch};
  for (const auto& topic : request.v3_and_below_topics) {
    TopicPartitions& named = add.topics.emplace_back();
    named.topic = topic.name;
    for (const int32_t index : topic.partitions) named.partitions.push_back(PartitionAt(index));
  }
  call->services().transactions.AddToTransaction(
      call->Context(), std::move(add),
      call->Then(
          [call, request = std::move(request)](const absl::StatusOr<AddToTransactionReply>& got) {
            RespondAdded(*call, request, got);
          }));
}

// A producer adds its group before it looks for the group's coordinator, so the coordinators of the
// groups may have to be created first.
void AddGroupToTransaction(const CallPtr& call, const AddToTransactionRequest& add, bool created) {
  auto on_added = [call, add, created](const absl::StatusOr<AddToTransactionReply>& got) {
    if (got.ok()) call->ConnectionState<OffsetCommitWatch>()->NoteGroupAdded(call);
    if (ReasonOf(got.status()) != Reason::UNKNOWN_TOPIC)
      return call->Respond(
          wire::AddOffsetsToTxnResponse{.error_code = AddError(*call, got.status())});
    if (created)
      return call->Respond(
          wire::AddOffsetsToTxnResponse{.error_code = ErrorCode::COORDINATOR_LOAD_IN_PROGRESS});
    const Services& services = call->services();
    services.broker.CallController(
        call->Context(5 * kSecond),
        EnsureTopicCall(services.topology.CoordinatorTopic(CoordinatorType::kGroup)),
        call->Then([call, add](const absl::StatusOr<TopicRef>& /*created*/) {
          AddGroupToTransaction(call, add, /*created=*/true);
        }));
  };
  call->services().transactions.AddToTransaction(call->Context(), add,
                                                 call->Then(std::move(on_added)));
}

void HandleAddOffsetsToTxn(const CallPtr& call, wire::AddOffsetsToTxnRequest request) {
  absl::Status allowed =
      call->Authorize({Resource::Kind::kTransactionalId, request.transactional_id});
  if (allowed.ok()) allowed = call->Authorize({Resource::Kind::kGroup, request.group_id});
  if (!allowed.ok())
    return call->Respond(wire::AddOffsetsToTxnResponse{.error_code = call->Error(allowed)});
  AddGroupToTransaction(call,
                        {std::move(request.transactional_id),
                         {request.producer_id, request.producer_epoch},
                         {},
                         std::move(request.group_id)},
                        /*created=*/false);
}

void HandleEndTxn(const CallPtr& call, wire::EndTxnRequest request) {
  call->ConnectionState<OffsetCommitWatch>()->NoteProgress();
  const bool classic = call->version() < kEndTxnAdvancesEpoch;
  call->services().transactions.EndTransaction(
      call->Context(),
      {std::move(request.transactional_id),
       {request.producer_id, request.producer_epoch},
       request.committed,
       {},
       classic},
      call->Then([call, classic](const absl::StatusOr<EndTransactionReply>& got) {
        wire::EndTxnResponse response;
        response.error_code = TransactionError(*call, got.status());
        // The producer then aborts, which gives it the next epoch, and can go on.
        if (!classic && ReasonOf(got.status()) == Reason::TRANSACTION_ABORTED)
          response.error_code = ErrorCode::TRANSACTION_ABORTABLE;
        if (got.ok()) {
          response.producer_id = got->next.producer;
          response.producer_epoch = got->next.epoch;
        }
        call->Respond(std::move(response));
      }));
}

}  // namespace

void AddTransactionApis(ApiTable& table) {
  table.Add<wire::InitProducerIdRequest>(0, 5, HandleInitProducerId);
  table.Add<wire::AddPartitionsToTxnRequest>(0, 3, HandleAddPartitionsToTxn);
  table.Add<wire::AddOffsetsToTxnRequest>(0, 4, HandleAddOffsetsToTxn);
  table.Add<wire::EndTxnRequest>(0, 5, HandleEndTxn);
  // Clients that see level 2 use Produce 12, TxnOffsetCommit 5 and EndTxn 5: the native protocol.
  table.AddFeature({"transaction.version", 2});
}

}  // namespace varve::server::kafka
