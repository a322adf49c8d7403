#include "server/listeners/grpc/convert/convert.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "common/base/limits.h"
#include "server/listeners/grpc/convert/produce_options.h"
#include "server/listeners/grpc/convert/status_codec.h"

namespace varve::server {
namespace {

namespace v1 = varve::v1;

PlainRecord FromProto(const v1::PlainRecord& in) {
  PlainRecord out;
  if (in.has_key()) out.key = in.key();
  if (in.has_value()) out.value = in.value();
  for (const v1::RecordHeader& header : in.headers())
    out.headers.emplace_back(header.key(),
                             header.has_value() ? std::optional(header.value()) : std::nullopt);
  out.timestamp_ms = in.timestamp_ms();
  return out;
}

// Takes a v1::ProduceItem or the request of a conditional append.
template <class Item>
absl::Status ReadProduceItem(const Item& item, ProduceItem& to) {
  if (item.has_partition()) to.partition = PartitionId(item.partition());
  if (item.has_batch()) {
    to.data = FrameBuffer::Copy(item.batch());
    return absl::OkStatus();
  }
  if (!item.has_records())
    return MakeError(Reason::INVALID_REQUEST, "an item holds neither a batch nor records");
  const v1::PlainRecords& plain = item.records();
  std::vector<PlainRecord> records;
  for (const v1::PlainRecord& record : plain.records()) records.push_back(FromProto(record));
  to.data = std::move(records);
  if (!plain.has_producer_id()) return absl::OkStatus();
  if (plain.producer_epoch() > INT16_MAX)
    return MakeError(Reason::INVALID_REQUEST, "producer_epoch is above ", INT16_MAX);
  to.producer = {plain.producer_id(), static_cast<int16_t>(plain.producer_epoch())};
  to.first_sequence = plain.first_sequence();
  to.options.sequence_may_skip = plain.sequence_may_skip();
  return absl::OkStatus();
}

template <class Request>
absl::StatusOr<ProduceRequest> ReadConditionalAppend(const Request& in,
                                                     const v1::LogPosition& position,
                                                     ConditionScope scope) {
  if (!in.has_partition())
    return MakeError(Reason::INVALID_REQUEST, "a conditional append must name its partition");
  if (in.records().has_producer_id() && in.records().producer_id() >= 0)
    VARVE_RETURN_IF_ERROR(CheckTopicSequence(in.records()));
  ProduceRequest out;
  out.topic = in.topic();
  out.required_features = Features(in.required_features());
  ProduceItem& item = out.items.emplace_back();
  VARVE_RETURN_IF_ERROR(ReadProduceItem(in, item));
  VARVE_ASSIGN_OR_RETURN(item.options.condition, server::FromProto(position, scope));
  return out;
}

}  // namespace

std::string JoinBatches(const std::vector<Entry>& entries) {
  size_t bytes = 0;
  for (const Entry& entry : entries) bytes += entry.header.payload_bytes;
  std::string out;
  out.reserve(bytes);
  for (const Entry& entry : entries) out.append(entry.payload());
  return out;
}

// --- Requests
// -------------------------------------------------------------------------------------

absl::StatusOr<Acks> FromProto(v1::Acks in) {
  switch (in) {
    case v1::ACKS_UNSPECIFIED:
    case v1::ACKS_ALL:
      return Acks::kAll;
    case v1::ACKS_LEADER:
      return Acks::kLeader;
    default:
      return MakeError(Reason::INVALID_REQUEST, "acks ", static_cast<int>(in), " is not known");
  }
}

absl::StatusOr<Isolation> FromProto(v1::Isolation in) {
  switch (in) {
    case v1::ISOLATION_UNSPECIFIED:
    case v1::ISOLATION_READ_COMMITTED:
      return Isolation::kReadCommitted;
    case v1::ISOLATION_READ_UNCOMMITTED:
      return Isolation::kReadUncommitted;
    default:
      return MakeError(Reason::INVALID_REQUEST, "isolation ", static_cast<int>(in),
                       " is not known");
  }
}

absl::StatusOr<ProduceRequest> FromProto(const v1::ProduceRequest& in) {
  VARVE_RETURN_IF_ERROR(CheckProduceOptions(in));
  // The forwarder takes every valid request of this kind, once the broker has started.
  if (in.partition_by_key() && !in.items().empty())
    return MakeError(Reason::STARTING, "this broker cannot partition records by key yet");
  ProduceRequest out;
  out.topic = in.topic();
  out.transactional_id = in.transactional_id();
  VARVE_ASSIGN_OR_RETURN(out.acks, FromProto(in.acks()));
  out.required_features = Features(in.required_features());
  for (const v1::ProduceItem& item : in.items()) {
    VARVE_RETURN_IF_ERROR(ReadProduceItem(item, out.items.emplace_back()));
  }
  return out;
}

absl::StatusOr<AppendCondition> FromProto(const v1::LogPosition& in, ConditionScope scope) {
  if (!in.has_offset() || in.offset() < 0)
    return MakeError(Reason::INVALID_REQUEST, "a conditional append requires ",
                     scope == ConditionScope::kKeys ? "a position with an" : "an expected",
                     " offset of 0 or more");
  AppendCondition out{Offset(in.offset()), Term(in.leader_epoch()), {}, scope};
  VARVE_RETURN_IF_ERROR(ReadTopicId(in.topic_id(), &out.topic));
  return out;
}

absl::StatusOr<ProduceRequest> FromProto(const v1::AppendRequest& in) {
  return ReadConditionalAppend(in, in.expected(), ConditionScope::kPartition);
}

absl::StatusOr<ProduceRequest> FromProto(const v1::KeyAppendRequest& in) {
  return ReadConditionalAppend(in, in.since(), ConditionScope::kKeys);
}

absl::StatusOr<InitProducerRequest> FromProto(const v1::InitProducerRequest& in) {
  return InitProducerRequest{in.transactional_id(), in.transaction_timeout_ms(),
                             Features(in.required_features())};
}

absl::StatusOr<FetchRequest> FromProto(const v1::FetchRequest& in) {
  FetchRequest out;
  for (const v1::FetchPartition& p : in.partitions())
    out.partitions.push_back({p.topic(), PartitionId(p.partition()), Offset(p.offset()),
                              p.max_bytes(), Term(p.leader_epoch())});
  out.max_bytes = in.max_bytes();
  out.min_bytes = in.min_bytes();
  out.max_wait_ms = in.max_wait_ms();
  VARVE_ASSIGN_OR_RETURN(out.isolation, FromProto(in.isolation()));
  out.plain_records = in.plain_records();
  out.required_features = Features(in.required_features());
  return out;
}

absl::StatusOr<ListOffsetsRequest> FromProto(const v1::ListOffsetsRequest& in) {
  ListOffsetsRequest out;
  for (const v1::ListOffsetsItem& item : in.items()) {
    VARVE_ASSIGN_OR_RETURN(Position position, ReadPosition(item.position()));
    out.items.push_back({item.topic(), PartitionId(item.partition()), std::move(position)});
  }
  VARVE_ASSIGN_OR_RETURN(out.isolation, FromProto(in.isolation()));
  out.required_features = Features(in.required_features());
  return out;
}

// --- Replies
// --------------------------------------------------------------------------------------

void ToProto(const ProduceReply& in, v1::ProduceReply* out) {
  for (const ProduceResult& result : in.results) {
    v1::ProduceResult* to = out->add_results();
    to->set_partition(result.partition.value());
    if (!result.status.ok()) {
      EncodeStatus(result.status, to->mutable_error());
      continue;
    }
    to->set_base_offset(result.base_offset.value());
    to->set_append_time_ms(result.append_time.value());
    to->set_leader_epoch(static_cast<uint32_t>(result.leader_epoch.value()));
    to->set_duplicate(result.duplicate);
  }
}

void ToProto(const ProduceResult& in, v1::AppendReply* out) {
  out->mutable_next()->set_offset(in.next_offset.value());
  out->mutable_next()->set_leader_epoch(static_cast<uint32_t>(in.leader_epoch.value()));
  out->mutable_next()->set_topic_id(IdBytes(in.topic_id));
  out->set_append_time_ms(in.append_time.value());
  out->set_duplicate(in.duplicate);
}

void ToProto(const ProduceResult& in, v1::KeyAppendReply* out) {
  out->set_base_offset(in.base_offset.value());
  out->set_append_time_ms(in.append_time.value());
  out->set_duplicate(in.duplicate);
}

void ToProto(const InitProducerReply& in, v1::InitProducerReply* out) {
  out->set_producer_id(in.producer_id);
  out->set_producer_epoch(static_cast<uint32_t>(in.producer_epoch));
}

// AddPlainRecords adds the records.
void ToProto(const FetchReply& in, v1::FetchReply* out) {
  for (const FetchResult& result : in.results) {
    v1::FetchResult* to = out->add_results();
    to->set_topic(result.topic);
    to->set_partition(result.partition.value());
    to->set_next_offset(result.next_offset.value());
    to->set_high_watermark(result.bounds.high_watermark.value());
    to->set_last_stable_offset(result.bounds.last_stable.value());
    to->set_log_start(result.bounds.log_start.value());
    to->set_leader_epoch(static_cast<uint32_t>(result.leader_epoch.value()));
    if (!result.status.ok()) EncodeStatus(result.status, to->mutable_error());
    if (result.topic_id && result.status.ok()) to->set_topic_id(IdBytes(*result.topic_id));
    to->set_batches(JoinBatches(result.entries));
  }
}

void ToProto(const ListOffsetsReply& in, v1::ListOffsetsReply* out) {
  for (const ListOffsetsResult& result : in.results) {
    v1::ListOffsetsResult* to = out->add_results();
    to->set_topic(result.topic);
    to->set_partition(result.partition.value());
    to->set_offset(result.offset.value());
    to->set_append_time_ms(result.append_time ? result.append_time->value() : -1);
    if (result.timestamp) to->set_timestamp_ms(result.timestamp->value());
    to->set_leader_epoch(static_cast<uint32_t>(result.leader_epoch.value()));
    if (!result.status.ok()) EncodeStatus(result.status, to->mutable_error());
  }
}

}  // namespace varve::server
