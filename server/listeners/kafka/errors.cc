#include "server/listeners/kafka/errors.h"

#include "common/base/error_detail.h"
#include "server/api/gate.h"

namespace varve::server::kafka {
namespace {

enum class ApiKind : uint8_t { kOther, kProduce, kPartitionRead, kCoordinator, kController };

ApiKind KindOfApi(int16_t key) {
  switch (key) {
    case 0:   // Produce
    case 21:  // DeleteRecords
    case 27:  // WriteTxnMarkers
      return ApiKind::kProduce;
    case 1:   // Fetch
    case 2:   // ListOffsets
    case 23:  // OffsetForLeaderEpoch
    case 61:  // DescribeProducers
    case 78:  // ShareFetch
    case 79:  // ShareAcknowledge
      return ApiKind::kPartitionRead;
    case 22:  // InitProducerId
    case 24:  // AddPartitionsToTxn
    case 25:  // AddOffsetsToTxn
    case 26:  // EndTxn
    case 28:  // TxnOffsetCommit
    case 42:  // DeleteGroups
    case 47:  // OffsetDelete
    case 65:  // DescribeTransactions
    case 66:  // ListTransactions
    case 68:  // ConsumerGroupHeartbeat
    case 69:  // ConsumerGroupDescribe
    case 76:  // ShareGroupHeartbeat
    case 77:  // ShareGroupDescribe
    case 90:  // DescribeShareGroupOffsets
    case 91:  // AlterShareGroupOffsets
    case 92:  // DeleteShareGroupOffsets
      return ApiKind::kCoordinator;
    case 19:  // CreateTopics
    case 20:  // DeleteTopics
    case 29:  // DescribeAcls
    case 30:  // CreateAcls
    case 31:  // DeleteAcls
    case 33:  // AlterConfigs
    case 37:  // CreatePartitions
    case 43:  // ElectLeaders
    case 44:  // IncrementalAlterConfigs
    case 45:  // AlterPartitionReassignments
    case 46:  // ListPartitionReassignments
    case 48:  // DescribeClientQuotas
    case 49:  // AlterClientQuotas
    case 50:  // DescribeUserScramCredentials
    case 51:  // AlterUserScramCredentials
    case 57:  // UpdateFeatures
      return ApiKind::kController;
    default:  // OffsetCommit (8) to ListGroups (16) are the classic group APIs.
      return key >= 8 && key <= 16 ? ApiKind::kCoordinator : ApiKind::kOther;
  }
}

// Whether the request had no effect and must go to another broker, or to this one later.
bool IsMisdirected(Reason reason) {
  return reason == Reason::NOT_LEADER || reason == Reason::LEADER_UNKNOWN ||
         reason == Reason::PROPOSAL_LOST || reason == Reason::STARTING ||
         reason == Reason::SHUTTING_DOWN || reason == Reason::BROKER_LEFT ||
         reason == Reason::CLOCK_OFF;
}

// Whether this version has PRODUCER_FENCED (KIP-588). Others get INVALID_PRODUCER_EPOCH.
bool KnowsProducerFenced(int16_t key, int16_t version) {
  return (key == 22 && version >= 4) || (key >= 24 && key <= 26 && version >= 2);
}

std::optional<ErrorCode> CoordinatorError(Reason reason) {
  if (reason == Reason::CONCURRENT_TRANSACTIONS || reason == Reason::UNSTABLE_OFFSET_COMMIT)
    return std::nullopt;
  if (reason == Reason::LEADER_UNKNOWN || reason == Reason::STARTING)
    return ErrorCode::COORDINATOR_NOT_AVAILABLE;
  if (IsMisdirected(reason)) return ErrorCode::NOT_COORDINATOR;
  const ErrorInfo& info = InfoOf(reason);
  const auto code = static_cast<ErrorCode>(info.kafka_code);
  // These codes are retriable elsewhere, but clients do not expect them from a coordinator.
  const bool foreign =
      code == ErrorCode::REQUEST_TIMED_OUT || code == ErrorCode::KAFKA_STORAGE_ERROR ||
      code == ErrorCode::THROTTLING_QUOTA_EXCEEDED || code == ErrorCode::OFFSET_NOT_AVAILABLE ||
      code == ErrorCode::UNKNOWN_SERVER_ERROR;
  if (info.retryable && foreign) return ErrorCode::COORDINATOR_NOT_AVAILABLE;
  return std::nullopt;
}

std::optional<ErrorCode> ErrorOfKind(ApiKind kind, Reason reason) {
  const bool overloaded = reason == Reason::OVERLOADED;
  switch (kind) {
    case ApiKind::kProduce:
      if (IsMisdirected(reason)) return ErrorCode::NOT_LEADER_OR_FOLLOWER;
      if (overloaded) return ErrorCode::NOT_ENOUGH_REPLICAS;  // Retriable, and nothing was written.
      break;
    case ApiKind::kPartitionRead:
      if (IsMisdirected(reason) || overloaded || InfoOf(reason).kafka_code == 7)
        return ErrorCode::NOT_LEADER_OR_FOLLOWER;
      break;
    case ApiKind::kCoordinator:
      return CoordinatorError(reason);
    case ApiKind::kController:
      if (IsMisdirected(reason)) return ErrorCode::NOT_CONTROLLER;
      if (overloaded) return ErrorCode::REQUEST_TIMED_OUT;
      break;
    case ApiKind::kOther:
      break;
  }
  return std::nullopt;
}

ErrorCode DenialCode(const absl::Status& denied) {
  const Resource::Kind kind = DeniedKind(denied).value_or(Resource::Kind::kCluster);
  if (kind == Resource::Kind::kTopic) return ErrorCode::TOPIC_AUTHORIZATION_FAILED;
  if (kind == Resource::Kind::kGroup) return ErrorCode::GROUP_AUTHORIZATION_FAILED;
  return kind == Resource::Kind::kTransactionalId ? ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED
                                                  : ErrorCode::CLUSTER_AUTHORIZATION_FAILED;
}

}  // namespace

ErrorCode ErrorFor(int16_t api_key, int16_t version, const absl::Status& status,
                   std::initializer_list<ErrorOverride> overrides) {
  if (status.ok()) return ErrorCode::NONE;
  const Reason reason = ReasonOf(status);
  if (reason == Reason::PRODUCER_FENCED && !ErrorDetail("foreign_producer", status).empty())
    return ErrorCode::INVALID_PRODUCER_ID_MAPPING;
  for (const ErrorOverride& entry : overrides)
    if (entry.reason == reason) return entry.code;
  if (reason == Reason::PERMISSION_DENIED) return DenialCode(status);
  if (reason == Reason::PRODUCER_FENCED && KnowsProducerFenced(api_key, version))
    return ErrorCode::PRODUCER_FENCED;
  return ErrorOfKind(KindOfApi(api_key), reason)
      .value_or(static_cast<ErrorCode>(InfoOf(reason).kafka_code));
}

std::optional<std::string> ErrorMessage(const absl::Status& status) {
  if (status.ok()) return std::nullopt;
  return std::string(MessageOf(status));
}

}  // namespace varve::server::kafka
