#include "server/mirror/batch_merger.h"

#include <algorithm>
#include <utility>

#include "common/base/bytes.h"
#include "common/base/error.h"
#include "common/record/record_batch_layout.h"
#include "common/record/record_encoder.h"

namespace varve::server::mirror {
namespace {

constexpr size_t kSmallBatchBytes = 2 * limits::kKiB;
constexpr size_t kMergedRecordsBytes = 32 * limits::kKiB;
constexpr int64_t kMergedOffsets = 1 << 20;

}  // namespace

bool BatchMerger::Add(const RecordBatchView& batch) {
  const RecordBatchView first = first_.value_or(batch);
  // The other kinds keep a time in their header that applies to all their records.
  if (batch.bytes().size() > kSmallBatchBytes ||
      batch.timestamp_type() != TimestampType::kCreateTime || batch.has_delete_horizon() ||
      batch.codec() != first.codec() || batch.last_offset() - first.base_offset() >= kMergedOffsets)
    return false;
  const size_t former_bytes = records_.size();
  WallTime newest = first_ ? newest_ : WallTime(-1);
  int32_t added = 0;
  RecordBatchReader reader(batch, kMergedRecordsBytes);
  while (const RecordView* record = reader.Next()) {
    int64_t time_delta = 0;
    if (__builtin_sub_overflow(record->timestamp.value(), first.base_timestamp().value(),
                               &time_delta))
      break;
    varve::internal::AppendRecord(time_delta,
                                  static_cast<int32_t>(record->offset - first.base_offset()),
                                  record->key, record->value, record->headers, &records_);
    newest = std::max(newest, record->timestamp);
    ++added;
  }
  if (!reader.status().ok() || added != batch.record_count() ||
      records_.size() > kMergedRecordsBytes) {
    records_.resize(former_bytes);
    return false;
  }
  first_ = first;
  last_offset_ = batch.last_offset();
  count_ += added;
  newest_ = newest;
  return true;
}

absl::StatusOr<std::string> BatchMerger::Finish() {
  const BatchMerger merged = std::exchange(*this, {});
  const RecordBatchView& first = *merged.first_;
  std::string out(first.bytes());
  if (merged.count_ > first.record_count()) {
    VARVE_ASSIGN_OR_RETURN(const std::string compressed, Compress(first.codec(), merged.records_));
    out.replace(kBatchHeaderBytes, std::string::npos, compressed);
  }
  char* const header = out.data();
  StoreBig(header + batch_layout::kLengthAt, static_cast<int32_t>(out.size() - kBatchPrefixBytes));
  StoreBig(header + batch_layout::kLastOffsetDeltaAt,
           static_cast<int32_t>(merged.last_offset_ - first.base_offset()));
  StoreBig(header + batch_layout::kMaxTimestampAt, merged.newest_.value());
  StoreBig(header + batch_layout::kRecordCountAt, merged.count_);
  return out;
}

}  // namespace varve::server::mirror
