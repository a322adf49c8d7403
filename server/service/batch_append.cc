#include "server/service/batch_append.h"

#include <algorithm>
#include <utility>
#include <variant>
#include <vector>

#include "common/base/error.h"
#include "common/base/limits.h"
#include "server/api/controller_call.h"
#include "server/cluster/catalogue.h"
#include "server/cluster/topic_settings.h"
#include "server/controller/controller_client.h"
#include "server/partition/insync_guard.h"
#include "server/service/batch_intake.h"
#include "server/service/local_service.h"

namespace varve::server {
namespace {

// Up to these sizes, validation costs about as much as handing it to another thread.
constexpr size_t kInlineBatchBytes = 128 * limits::kKiB;
constexpr size_t kInlineParsedBytes = 2 * limits::kKiB;
constexpr size_t kInlinePlainRecords = 100;
constexpr size_t kInlineRecordHeaders = 1'000;

struct ValidBatch {
  PartitionId partition;
  FrameBuffer frame;
  uint32_t records = 0;
  AppendOptions options;
};

bool IsLargeRecord(const PlainRecord& record) {
  return (record.value && record.value->size() > kInlineBatchBytes) ||
         record.headers.size() > kInlineRecordHeaders;
}

bool IsCheapToValidate(const TopicEntry& topic, const ProduceItem& item) {
  if (CodecOfTopic(topic.config).value_or(Codec::kNone) != Codec::kNone) return false;
  const bool parses = ChecksValues(topic);
  if (const auto* records = std::get_if<std::vector<PlainRecord>>(&item.data))
    return !parses && records->size() <= kInlinePlainRecords &&
           std::ranges::none_of(*records, IsLargeRecord);
  const auto& frame = std::get<FrameBuffer>(item.data);
  if (frame.payload_bytes() > (parses ? kInlineParsedBytes : kInlineBatchBytes)) return false;
  const auto batch = RecordBatchView::Parse(frame.payload_view());
  return !batch.ok() || batch->codec() == Codec::kNone;
}

// Today both values mean durable on a majority. Where less is enough one day, an acknowledged batch
// may be lost, and that leaves a gap in its producer's sequence that no retry closes.
absl::Status CheckAcks(Acks acks, int64_t producer_id) {
  if (acks == Acks::kAll || producer_id == kNoProducerId) return absl::OkStatus();
  return MakeError(Reason::INVALID_REQUEST, "acks must be ACKS_ALL for a batch with a producer id");
}

// Replaces the item's plain records with a batch.
absl::Status EncodePlainItem(const AppendTarget& target, ProduceItem& item, uint64_t sticky,
                             WallTime now) {
  const auto& records = std::get<std::vector<PlainRecord>>(item.data);
  if (item.producer.exists() && !item.partition)
    return MakeError(Reason::INVALID_REQUEST,
                     "records with sequence numbers must name their partition, or use "
                     "partition_by_key");
  const ProducedBatch producer{item.producer.producer, item.producer.epoch, item.first_sequence,
                               kNoSequence, !target.transactional_id.empty()};
  VARVE_ASSIGN_OR_RETURN(FrameBuffer frame, BuildBatch(*target.topic, records, now, producer));
  if (!item.partition) {
    VARVE_ASSIGN_OR_RETURN(item.partition, ChoosePartition(*target.topic, records, sticky));
  }
  item.options.dated_by_broker = std::ranges::count(records, 0, &PlainRecord::timestamp_ms) > 0;
  item.data = std::move(frame);
  return absl::OkStatus();
}

absl::Status CheckConditionalItem(const AppendTarget& target, const ProduceItem& item) {
  bool transactional = !target.transactional_id.empty();
  if (const auto* frame = std::get_if<FrameBuffer>(&item.data)) {
    const auto batch = RecordBatchView::Parse(frame->payload_view());
    if (const auto first = RecordBatchView::ParsePrefix(frame->payload_view());
        first.ok() && !batch.ok())
      return MakeError(Reason::INVALID_REQUEST, "a conditional append takes exactly one batch");
    transactional = transactional || (batch.ok() && batch->is_transactional());
  }
  if (transactional)
    return MakeError(Reason::INVALID_REQUEST,
                     "a conditional append cannot be part of a transaction");
  if (item.options.condition->topic.value_or(target.topic->id) != target.topic->id)
    return MakeError(Reason::UNKNOWN_TOPIC, "the expected position belongs to another topic: \"",
                     target.topic->name, "\" may have been created again or restored");
  return absl::OkStatus();
}

// A partition recognises a retry by its sequences, which a caller may have used for another append.
absl::Status CheckStoredAt(const AppendCondition& condition, const AppendOutcome& outcome) {
  const bool fits = condition.scope == ConditionScope::kKeys
                        ? outcome.base_offset >= condition.offset
                        : outcome.base_offset == condition.offset;
  if (!outcome.duplicate || fits) return absl::OkStatus();
  return MakeError(Reason::OUT_OF_ORDER_SEQUENCE,
                   "the sequences were used for the batch at offset ", outcome.base_offset,
                   ", so they cannot be used at offset ", condition.offset);
}

absl::StatusOr<ValidBatch> ValidateItem(const Catalogue& catalogue, const AppendTarget& target,
                                        ProduceItem item, uint64_t sticky, WallTime now) {
  AppendOptions& options = item.options;
  if (options.condition) VARVE_RETURN_IF_ERROR(CheckConditionalItem(target, item));
  if (options.condition) options.sequence_may_skip = true;  // A conflict leaves sequences unused.
  if (std::holds_alternative<std::vector<PlainRecord>>(item.data))
    VARVE_RETURN_IF_ERROR(EncodePlainItem(target, item, sticky, now));
  FrameBuffer* const frame = &std::get<FrameBuffer>(item.data);
  if (!item.partition)
    return MakeError(Reason::INVALID_REQUEST,
                     "an item with an opaque batch must name its partition");
  VARVE_RETURN_IF_ERROR(CheckPartition(*target.topic, *item.partition));
  VARVE_ASSIGN_OR_RETURN(
      const BatchSummary summary,
      CheckBatch(*target.topic, frame->payload_view(), now, !target.transactional_id.empty()));
  VARVE_RETURN_IF_ERROR(CheckAcks(target.acks, summary.producer_id));
  if (options.condition && options.condition->scope == ConditionScope::kKeys) {
    VARVE_ASSIGN_OR_RETURN(options.key_hashes, HashConditionKeys(*target.topic, *item.partition,
                                                                 frame->payload_view()));
  }
  VARVE_RETURN_IF_ERROR(ApplyTopicCodec(*target.topic, summary, frame));
  // Timestamp lookups rely on the header, which some Kafka clients fill in wrongly.
  if (RecordBatchView::Parse(frame->payload_view())->max_timestamp() != summary.max_timestamp)
    StampMaxTimestamp(frame->payload(), frame->payload_bytes(), summary.max_timestamp);
  return ValidBatch{*item.partition, std::move(*frame), static_cast<uint32_t>(summary.record_count),
                    std::move(options)};
}

// A producer of a former history may come before this cluster's first transaction. Only a
// coordinator can fence it.
void EnsureTransactionsTopic(const LocalServiceParts& parts) {
  if (parts.catalogue.Find(kTransactionsTopic) != nullptr) return;
  parts.host.ShardOf(kMetadataGroup).Post([&parts] {
    parts.controller_client.Submit(EnsureTopicCall(kTransactionsTopic),
                                   parts.clock.Now() + 5 * kSecond, [](const auto& /*topic*/) {});
  });
}

// Followers write while the leader does, so replication is only the time beyond the leader's disk.
RequestWaits WaitsOfAppend(const AppendTimes& times, MonoTime began, MonoTime now) {
  const MonoTime proposed = times.proposed.value_or(now);
  const Nanos writing = times.written ? times.durable.value_or(now) - *times.written : 0;
  return {.queue = (proposed - began) - times.dirty_wait,
          .disk = times.dirty_wait + writing,
          .replication = (now - proposed) - writing};
}

void ReportSlowAppend(SlowRequests& slow, const AppendTarget& target, PartitionId partition,
                      const RequestWaits& waits) {
  slow.Report(target.client,
              {"produce", waits, {EventSubject::Kind::kTopic, target.topic->name, {}, partition}});
}

// On the partition's shard.
void AppendValidBatch(const LocalServiceParts& parts, Partition& partition, ValidBatch batch,
                      MonoTime began, BatchAppend append) {
  const std::shared_ptr<const AppendTarget> target = append.target;
  AppendOptions& options = batch.options;
  options.verify_only = target->verify_only;
  options.log_append_time = UsesLogAppendTime(target->topic->config);
  options.restored = target->topic->partitions[batch.partition.value()].created;
  options.times = std::make_shared<AppendTimes>();
  AppendDone done = [&parts, began, target, condition = options.condition, times = options.times,
                     log_append_time = options.log_append_time, log_start = partition.log_start(),
                     number = batch.partition, records = batch.records,
                     bytes = batch.frame.payload_bytes(),
                     done = std::move(append.done)](absl::StatusOr<AppendOutcome> outcome) mutable {
    if (condition && outcome.ok()) {
      if (absl::Status status = CheckStoredAt(*condition, *outcome); !status.ok())
        outcome = std::move(status);
    }
    const MonoTime now = parts.clock.Now();
    if (outcome.ok()) parts.metrics.produce_latency.Observe(now - began);
    if (SlowRequests& slow = parts.gate.slow_requests(); slow.IsSlow(now - began))
      ReportSlowAppend(slow, *target, number, WaitsOfAppend(*times, began, now));
    ProduceResult result = Acknowledge(outcome, number, records, bytes, *target->cells);
    result.log_append_time = log_append_time;
    result.log_start = log_start;
    result.next_offset = result.base_offset + int64_t{records};
    result.topic_id = target->topic->id;
    done(std::move(result));
  };
  const int64_t min_insync = target->topic->config.min_insync_replicas.value_or(1);
  if (min_insync > 1 && target->acks == Acks::kAll) {
    // Default replicas that the topic still lacks count as out of sync.
    const size_t assigned =
        std::max<size_t>(target->topic->partitions[batch.partition.value()].replicas.size(),
                         target->topic->promised_replication_factor);
    const absl::Status admitted =
        partition.insync().Admit(static_cast<size_t>(min_insync), assigned, &done);
    if (!admitted.ok()) return done(admitted);
  }
  if (target->transactional_id.empty())
    return partition.Append(std::move(batch.frame), batch.records, std::move(done),
                            append.expected_term, std::move(options));
  EnsureTransactionsTopic(parts);
  partition.AppendTransactional(target->transactional_id, std::move(batch.frame), batch.records,
                                std::move(done), std::move(options));
}

void ValidateAndSubmit(const LocalServiceParts& parts, MonoTime began, BatchAppend append) {
  const auto refuse = [&, named = append.item.partition](absl::Status status) {
    ProduceResult result{.status = std::move(status), .partition = named.value_or(PartitionId{})};
    parts.host.requests().Post([done = std::move(append.done),
                                result = std::move(result)]() mutable { done(std::move(result)); });
  };
  if (append.abandoned()) return refuse(MakeError(Reason::CANCELLED, "the caller went away"));
  if (parts.gate.closed()) return refuse(BrokerStopping());
  auto batch = ValidateItem(parts.catalogue, *append.target, std::move(append.item), append.sticky,
                            parts.clock.Wall());
  if (!batch.ok()) {
    parts.metrics.batches_refused.Add(1);
    return refuse(batch.status());
  }
  const GroupId group = append.target->topic->partitions[batch->partition.value()].group;
  parts.host.With(group, [&parts, group, began, batch = *std::move(batch),
                          append = std::move(append)](Partition* partition) mutable {
    if (partition == nullptr)
      return append.done({.status = parts.host.WhyMissing(group), .partition = batch.partition});
    AppendValidBatch(parts, *partition, std::move(batch), began, std::move(append));
  });
}

}  // namespace

void AppendBatch(const LocalServiceParts& parts, const ClientRef& client, BatchAppend append) {
  const MonoTime began = parts.clock.Now();
  // A cheap batch must not overtake an expensive one of the same client.
  if (!WorkPool::Busy(*client) && IsCheapToValidate(*append.target->topic, append.item))
    return ValidateAndSubmit(parts, began, std::move(append));
  parts.workers.Post(client, [&parts, began, append = std::move(append)]() mutable {
    ValidateAndSubmit(parts, began, std::move(append));
  });
}

}  // namespace varve::server
