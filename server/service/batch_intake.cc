#include "server/service/batch_intake.h"

#include <algorithm>
#include <functional>
#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/strings/str_join.h"
#include "common/base/error.h"
#include "common/base/error_detail.h"
#include "common/base/limits.h"
#include "common/base/murmur2.h"
#include "common/record/recompress.h"
#include "common/record/record_batch_builder.h"
#include "common/value/value_format.h"
#include "server/cluster/topic_settings.h"
#include "server/service/plain_decoder.h"

namespace varve::server {
namespace {

// With a value.format, a record is held in memory as a whole, however well it was compressed.
constexpr size_t kMaxCheckedRecordBytes = limits::kMaxBatchBytes;
// The leader checks the keys of a batch in one task of its shard.
constexpr int32_t kMaxKeyConditionRecords = 10'000;

size_t MaxBatchBytes(const TopicEntry& topic) {
  return topic.config.max_batch_bytes == 0 ? limits::kDefaultBatchBytes
                                           : topic.config.max_batch_bytes;
}

std::optional<std::string_view> View(const std::optional<std::string>& s) {
  if (!s) return std::nullopt;
  return std::string_view(*s);
}

// Returns the indices of the first records of a valid batch that break a rule.
std::vector<uint32_t> FindBadRecords(
    std::string_view batch, absl::FunctionRef<bool(const RecordView&, bool whole)> is_bad) {
  constexpr size_t kMaxNamedRecords = 100;
  const RecordBatchView view = *RecordBatchView::Parse(batch);
  RecordBatchReader reader(view);
  reader.SkipRecordsAbove(kMaxCheckedRecordBytes);
  std::vector<uint32_t> found;
  for (uint32_t number = 0; const RecordView* record = reader.Next(); ++number) {
    if (is_bad(*record, reader.skipped_bytes() == 0)) found.push_back(number);
    if (found.size() == kMaxNamedRecords) break;
  }
  return found;
}

absl::Status RefuseRecords(Reason reason, const std::vector<uint32_t>& records,
                           const std::string& fault) {
  if (records.empty()) return MakeError(reason, "a record of the batch ", fault);
  absl::Status refusal = MakeError(reason, "record ", records.front(), " of the batch ", fault);
  SetErrorDetail("record", StrCat(records.front()), &refusal);
  if (records.size() > 1)
    SetErrorDetail("more_records", absl::StrJoin(records.begin() + 1, records.end(), ","),
                   &refusal);
  return refusal;
}

// Nothing would ever take its place, and no tombstone could delete it.
absl::Status NoKey(const TopicEntry& topic, std::string_view batch) {
  const auto keyless = [](const RecordView& record, bool whole) { return whole && !record.key; };
  return RefuseRecords(Reason::INVALID_BATCH, FindBadRecords(batch, keyless),
                       StrCat("has no key, and topic \"", topic.name,
                              "\" keeps the newest record of each key (cleanup.policy)"));
}

// The records are read again only if one is too new, or the topic limits their age.
absl::Status CheckRecordTimes(const TopicConfig& config, std::string_view batch, WallTime newest,
                              WallTime now) {
  const int64_t ahead = EffectiveSetting("message.timestamp.after.max.ms", config);
  const auto too_new = [&](WallTime time) { return time > now && time - now > ahead; };
  if (too_new(newest))
    return RefuseRecords(Reason::INVALID_TIMESTAMP,
                         FindBadRecords(batch, [&](const RecordView& record,
                                                   bool) { return too_new(record.timestamp); }),
                         StrCat("has a timestamp more than ", ahead, " ms after the broker's time ",
                                now, " (message.timestamp.after.max.ms)"));
  const int64_t behind = EffectiveSetting("message.timestamp.before.max.ms", config);
  if (behind == INT64_MAX) return absl::OkStatus();
  const std::vector<uint32_t> old = FindBadRecords(batch, [&](const RecordView& record, bool) {
    return record.timestamp != WallTime{-1} && record.timestamp < now - behind;  // -1: it has none
  });
  if (old.empty()) return absl::OkStatus();
  return RefuseRecords(Reason::INVALID_TIMESTAMP, old,
                       StrCat("has a timestamp more than ", behind, " ms before the broker's time ",
                              now, " (message.timestamp.before.max.ms)"));
}

// Refuses the first malformed value of a batch that is otherwise valid.
absl::Status CheckValues(const TopicEntry& topic, const RecordBatchView& batch) {
  RecordBatchReader reader(batch);
  reader.SkipRecordsAbove(kMaxCheckedRecordBytes);
  for (uint32_t number = 0; const RecordView* record = reader.Next(); ++number) {
    absl::Status why;
    if (reader.skipped_bytes() != 0) {
      why = MakeError(Reason::INVALID_VALUE, "too large to check: the record has ",
                      reader.skipped_bytes(), " bytes, and the limit is ", kMaxCheckedRecordBytes);
    } else if (record->value) {
      why = CheckValueFor(topic, *record->value);
    }
    if (why.ok()) continue;
    absl::Status refusal = MakeError(Reason::INVALID_VALUE, "the value of record ", number,
                                     " of the batch is ", MessageOf(why));
    SetErrorDetail("record", StrCat(number), &refusal);
    return refusal;
  }
  return reader.status();
}

// The partitions' dates show growth below feature level 13, until a restore dates them anew.
uint32_t PartitionsAtCreation(const TopicEntry& topic) {
  const auto added = std::ranges::partition_point(
      topic.partitions,
      [&](const PartitionPlacement& each) { return each.created == topic.created; });
  const auto original = static_cast<size_t>(added - topic.partitions.begin());
  const auto dated = static_cast<uint32_t>(original == 0 ? topic.partitions.size() : original);
  const std::vector<uint32_t>& recorded = topic.earlier_partition_counts;
  return recorded.empty() ? dated : std::min(dated, recorded.front());
}

// A condition sees one partition, so all records of a key must be in that one.
std::optional<std::string> FindKeyFault(std::optional<std::string_view> key, uint32_t partition,
                                        uint32_t count, uint32_t count_at_creation) {
  if (!key) return "has no key, which a condition on keys requires";
  const uint32_t current = PartitionForKey(*key, count);
  const uint32_t original = PartitionForKey(*key, count_at_creation);
  if (original != current)
    return StrCat("has a key that moved from partition ", original, " to ", current,
                  " when the topic grew from ", count_at_creation, " to ", count,
                  " partitions, so no condition can cover its history; copy the records to a new "
                  "topic that has all its partitions from the start");
  if (current != partition)
    return StrCat("has a key that belongs to partition ", current, " of ", count,
                  ", but the append names partition ", partition);
  return std::nullopt;
}

}  // namespace

bool ChecksValues(const TopicEntry& topic) { return topic.config.value_format.value_or(0) != 0; }

absl::Status CheckValueFor(const TopicEntry& topic, std::string_view value) {
  const absl::Status why = CheckValue(static_cast<ValueFormat>(*topic.config.value_format), value);
  if (why.ok()) return absl::OkStatus();
  return MakeError(Reason::INVALID_VALUE, MessageOf(why), " (value.format of topic \"", topic.name,
                   "\")");
}

absl::StatusOr<BatchSummary> CheckBatch(const TopicEntry& topic, std::string_view batch,
                                        WallTime now, bool transactional) {
  BatchLimits limits;
  limits.max_batch_bytes = MaxBatchBytes(topic);
  limits.accept_loose_timestamps = true;
  limits.accept_producer_id = true;
  limits.accept_transactional = true;
  limits.require_utf8_header_keys = true;
  auto summary = ValidateRecordBatch(batch, limits);
  if (summary.ok() && summary->transactional != transactional)
    return MakeError(Reason::INVALID_BATCH, "the batch is ", transactional ? "not " : "",
                     "transactional, and the request names ", transactional ? "a" : "no",
                     " transactional_id");
  if (summary.ok() && summary->codec != Codec::kNone) {
    const int64_t most = EffectiveSetting("max.decompressed.message.bytes", topic.config);
    if (summary->largest_record_bytes > static_cast<size_t>(most))
      return MakeError(Reason::INVALID_BATCH, "a record has ", summary->largest_record_bytes,
                       " bytes after decompression; max.decompressed.message.bytes is ", most);
    if (summary->largest_record_bytes > kMaxRecordBytes)
      return MakeError(Reason::BATCH_TOO_LARGE, "a record has ", summary->largest_record_bytes,
                       " bytes after decompression, and the limit is ", kMaxRecordBytes);
  }
  if (summary.ok() && summary->null_keys > 0 && IsCompacted(topic.config))
    return NoKey(topic, batch);
  if (summary.ok() && !UsesLogAppendTime(topic.config))
    VARVE_RETURN_IF_ERROR(CheckRecordTimes(topic.config, batch, summary->max_timestamp, now));
  if (summary.ok() && ChecksValues(topic))
    VARVE_RETURN_IF_ERROR(CheckValues(topic, *RecordBatchView::Parse(batch)));
  return summary;
}

absl::StatusOr<std::vector<uint64_t>> HashConditionKeys(const TopicEntry& topic,
                                                        PartitionId partition,
                                                        std::string_view batch) {
  const RecordBatchView view = *RecordBatchView::Parse(batch);
  if (view.record_count() > kMaxKeyConditionRecords)
    return MakeError(Reason::INVALID_REQUEST, "the batch has ", view.record_count(),
                     " records, but a condition on keys allows ", kMaxKeyConditionRecords);
  const auto count = static_cast<uint32_t>(topic.partitions.size());
  const uint32_t count_at_creation = PartitionsAtCreation(topic);
  RecordBatchReader reader(view);
  reader.SkipRecordsAbove(kMaxCheckedRecordBytes);
  std::vector<uint64_t> hashes;
  hashes.reserve(static_cast<size_t>(view.record_count()));
  for (uint32_t number = 0; const RecordView* record = reader.Next(); ++number) {
    if (reader.skipped_bytes() != 0)
      return RefuseRecords(Reason::INVALID_REQUEST, {number},
                           StrCat("has more than the ", kMaxCheckedRecordBytes,
                                  " bytes that a condition on keys allows"));
    if (const auto fault = FindKeyFault(record->key, partition.value(), count, count_at_creation))
      return RefuseRecords(Reason::INVALID_REQUEST, {number}, *fault);
    hashes.push_back(std::hash<std::string_view>()(*record->key));
  }
  VARVE_RETURN_IF_ERROR(reader.status());
  return hashes;
}

absl::StatusOr<FrameBuffer> BuildBatch(const TopicEntry& topic,
                                       const std::vector<PlainRecord>& records, WallTime now,
                                       const ProducedBatch& producer) {
  if (records.empty()) return MakeError(Reason::INVALID_REQUEST, "the item holds no records");
  RecordBatchBuilder builder({.producer_id = producer.producer,
                              .producer_epoch = producer.epoch,
                              .base_sequence = producer.first_sequence,
                              .transactional = producer.transactional});
  const bool compresses = CodecOfTopic(topic.config).value_or(Codec::kNone) != Codec::kNone;
  const size_t most_bytes = compresses ? limits::kMaxBatchBytes : MaxBatchBytes(topic);
  std::vector<RecordHeaderView> headers;
  for (const PlainRecord& record : records) {
    headers.clear();
    for (const auto& [key, value] : record.headers) headers.push_back({key, View(value)});
    const WallTime timestamp = record.timestamp_ms == 0 ? now : WallTime(record.timestamp_ms);
    VARVE_RETURN_IF_ERROR(builder.Add(timestamp, View(record.key), View(record.value), headers));
    if (builder.uncompressed_bytes() > most_bytes)
      return MakeError(Reason::BATCH_TOO_LARGE, "the records make a batch of more than ",
                       most_bytes,
                       compresses ? " bytes before compression"
                                  : " bytes, and the topic's compression.type names no codec");
  }
  VARVE_ASSIGN_OR_RETURN(const std::string batch, builder.Build());
  FrameBuffer frame = FrameBuffer::Copy(batch);
  // A batch that fits is cheaper to check before it is compressed.
  if (batch.size() <= MaxBatchBytes(topic)) return frame;
  BatchSummary uncompressed;
  uncompressed.decompressed_bytes = batch.size() - kBatchHeaderBytes;
  VARVE_RETURN_IF_ERROR(ApplyTopicCodec(topic, uncompressed, &frame));
  return frame;
}

absl::Status ApplyTopicCodec(const TopicEntry& topic, const BatchSummary& summary,
                             FrameBuffer* batch) {
  const Codec codec = CodecOfTopic(topic.config).value_or(summary.codec);
  if (codec == summary.codec) return absl::OkStatus();
  const auto bytes =
      RecompressRecordBatch(*RecordBatchView::Parse(batch->payload_view()), summary, codec,
                            CompressionLevelOfTopic(codec, topic.config), MaxBatchBytes(topic));
  if (!bytes.ok()) return AddContext(bytes.status(), "with the topic's compression.type");
  *batch = FrameBuffer::Copy(*bytes);
  return absl::OkStatus();
}

ProduceResult Acknowledge(const absl::StatusOr<AppendOutcome>& outcome, PartitionId partition,
                          uint32_t records, size_t bytes, TopicMetrics& cells) {
  if (ReasonOf(outcome.status()) == Reason::OFFSET_CONFLICT) cells.append_conflicts.Add(1);
  if (!outcome.ok()) return {.status = outcome.status(), .partition = partition};
  if (outcome->duplicate) {
    cells.batches_repeated.Add(1);
  } else {
    cells.records_in.Add(records);
    cells.bytes_in.Add(bytes);
    cells.batches_in.Add(1);
  }
  return {absl::OkStatus(),      partition,         outcome->base_offset, outcome->append_time,
          outcome->leader_epoch, outcome->duplicate};
}

uint32_t RecordsIn(const Entry& entry) {
  const auto batch = RecordBatchView::Parse(entry.payload());
  return batch.ok() && !batch->is_control() ? static_cast<uint32_t>(batch->record_count()) : 0;
}

absl::StatusOr<PartitionId> ChoosePartition(const TopicEntry& topic,
                                            const std::vector<PlainRecord>& records,
                                            uint64_t sticky) {
  const auto count = static_cast<uint32_t>(topic.partitions.size());
  std::optional<uint32_t> chosen;
  for (const PlainRecord& record : records) {
    if (!record.key) continue;
    const uint32_t own = PartitionForKey(*record.key, count);
    if (chosen.value_or(own) != own)
      return MakeError(Reason::INVALID_REQUEST, "the keys of the item belong to partitions ",
                       *chosen, " and ", own,
                       ", and only a forwarded call divides an item; allow forwarding, or send one "
                       "item for each partition");
    chosen = own;
  }
  return PartitionId(chosen.value_or(static_cast<uint32_t>(sticky % count)));
}

}  // namespace varve::server
