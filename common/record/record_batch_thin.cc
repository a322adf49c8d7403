#include "common/record/record_batch_thin.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "common/base/bytes.h"
#include "common/base/check.h"
#include "common/base/error.h"
#include "common/base/limits.h"
#include "common/base/varint.h"
#include "common/record/record_batch_layout.h"
#include "common/record/record_encoder.h"

namespace varve {
namespace {

using namespace batch_layout;  // NOLINT: positions and bits

// The records that `kept` marks, with timestamps that count from `base`.
absl::StatusOr<std::string> Rebuild(const RecordBatchView& batch, const std::vector<bool>& kept,
                                    WallTime base) {
  std::string records;
  WallTime newest{-1};
  int32_t count = 0;
  RecordBatchReader reader(batch);
  for (size_t i = 0; const RecordView* record = reader.Next(); ++i) {
    if (!kept[i]) continue;
    int64_t delta = 0;
    if (__builtin_sub_overflow(record->timestamp.value(), base.value(), &delta))
      return MakeError(Reason::INVALID_TIMESTAMP, "timestamps ", record->timestamp, " and ", base,
                       " do not fit one batch");
    // Unsigned, as the reader counted: a hostile base offset wraps.
    const uint64_t offset_delta = static_cast<uint64_t>(record->offset.value()) -
                                  static_cast<uint64_t>(batch.base_offset().value());
    internal::AppendRecord(delta, static_cast<int32_t>(offset_delta), record->key, record->value,
                           record->headers, &records);
    newest = std::max(newest, record->timestamp);
    ++count;
  }
  VARVE_RETURN_IF_ERROR(reader.status());
  std::string out(batch.bytes().substr(0, kBatchHeaderBytes));
  VARVE_ASSIGN_OR_RETURN(const std::string blob, Compress(batch.codec(), records));
  out += blob;
  StoreBig(out.data() + kBaseTimestampAt, base.value());
  StoreBig(out.data() + kMaxTimestampAt, newest.value());
  StoreBig(out.data() + kRecordCountAt, count);
  return out;
}

}  // namespace

std::optional<WallTime> DeleteHorizonOf(const RecordBatchView& batch) {
  if (!batch.has_delete_horizon()) return std::nullopt;
  return batch.base_timestamp();
}

absl::StatusOr<ThinnedBatch> ThinRecordBatch(const RecordBatchView& batch, WallTime delete_horizon,
                                             absl::FunctionRef<bool(const RecordView&)> keep) {
  ThinnedBatch out;
  std::vector<bool> kept;
  bool tombstones = false;
  RecordBatchReader reader(batch);
  while (const RecordView* record = reader.Next()) {
    kept.push_back(keep(*record));
    ++(kept.back() ? out.kept : out.removed);
    tombstones = tombstones || (kept.back() && !record->value);
  }
  VARVE_RETURN_IF_ERROR(reader.status());
  const bool horizon_due = tombstones && !batch.has_delete_horizon();
  if (out.kept == 0 || (out.removed == 0 && !horizon_due)) return out;
  if (horizon_due) {
    VARVE_ASSIGN_OR_RETURN(out.bytes, Rebuild(batch, kept, delete_horizon));
    const auto attributes = static_cast<uint16_t>(batch.attributes() | kDeleteHorizonBit);
    StoreBig(out.bytes.data() + kAttributesAt, attributes);
  }
  constexpr size_t limit = limits::kMaxEntryPayloadBytes;
  // Other timestamp deltas may take more room. Without a time the tombstones stay, which harms
  // nobody.
  if (out.bytes.empty() || out.bytes.size() > limit) {
    out.bytes.clear();
    if (out.removed == 0) return out;
    VARVE_ASSIGN_OR_RETURN(out.bytes, Rebuild(batch, kept, batch.base_timestamp()));
  }
  if (out.bytes.size() > limit)
    return MakeError(Reason::BATCH_TOO_LARGE, "a batch of ", batch.bytes().size(), " bytes takes ",
                     out.bytes.size(), " without ", out.removed,
                     " of its records, compressed again");
  SealBatch(&out.bytes);
  return out;
}

std::optional<std::string> CutRecordBatch(const RecordBatchView& batch, Offset first, Offset last) {
  if (batch.codec() != Codec::kNone) return std::nullopt;
  const std::string_view records = batch.records();
  size_t begin = 0;
  size_t end = 0;
  int32_t count = 0;
  while (end < records.size()) {
    int32_t length = 0;
    const size_t prefix = DecodeVarint(records.substr(end), &length);
    if (prefix == 0 || length < 1 || static_cast<size_t>(length) > records.size() - end - prefix)
      return std::nullopt;
    // The attributes and the timestamp precede the offset.
    const std::string_view body = records.substr(end + prefix + 1, static_cast<size_t>(length) - 1);
    int64_t timestamp = 0;
    int32_t delta = 0;
    const size_t skipped = DecodeVarint(body, &timestamp);
    if (skipped == 0 || DecodeVarint(body.substr(skipped), &delta) == 0) return std::nullopt;
    const Offset offset = batch.base_offset() + delta;
    if (offset > last) break;
    end += prefix + static_cast<size_t>(length);
    if (offset < first)
      begin = end;
    else
      ++count;
  }
  if (count == 0) return std::nullopt;
  std::string out(batch.bytes().substr(0, kBatchHeaderBytes));
  out += records.substr(begin, end - begin);
  StoreBig(out.data() + kRecordCountAt, count);
  SealBatch(&out);
  return out;
}

std::string WidenRecordBatch(std::string batch, int32_t last_offset_delta) {
  VARVE_CHECK(last_offset_delta >= LoadBig<int32_t>(batch.data() + kLastOffsetDeltaAt));
  StoreBig(batch.data() + kLastOffsetDeltaAt, last_offset_delta);
  SealBatch(&batch);
  return batch;
}

std::string WithoutLastOffset(std::string batch) {
  char* const delta = batch.data() + kLastOffsetDeltaAt;
  StoreBig(delta, LoadBig<int32_t>(delta) - 1);
  SealBatch(&batch);
  return batch;
}

std::string EmptyRecordBatch(int32_t last_offset_delta) {
  std::string out(kBatchHeaderBytes, '\0');
  StoreBig(out.data() + kMagicAt, kBatchMagic);
  StoreBig(out.data() + kLastOffsetDeltaAt, last_offset_delta);
  StoreBig(out.data() + kBaseTimestampAt, int64_t{-1});
  StoreBig(out.data() + kMaxTimestampAt, int64_t{-1});
  StoreBig(out.data() + kProducerIdAt, kNoProducerId);
  StoreBig(out.data() + kProducerEpochAt, kNoProducerEpoch);
  StoreBig(out.data() + kBaseSequenceAt, kNoSequence);
  SealBatch(&out);
  return out;
}

}  // namespace varve
