#include "server/mirror/batch_copy.h"

#include <algorithm>
#include <functional>
#include <limits>
#include <set>
#include <string>
#include <utility>

#include "common/base/crc32c.h"
#include "common/base/error.h"
#include "common/record/record_batch_layout.h"
#include "common/record/record_batch_thin.h"
#include "common/record/record_encoder.h"
#include "server/mirror/batch_merger.h"

namespace varve::server::mirror {
namespace {

namespace layout = batch_layout;

constexpr int64_t kWidestBatch = std::numeric_limits<int32_t>::max();
// A gap takes one entry for every kWidestBatch offsets.
constexpr int64_t kWidestGap = int64_t{1} << 44;
// The body of a larger record is covered only by the CRC, so that it need not be held in memory.
constexpr size_t kLargestParsedRecord = 4 * limits::kMiB;

// The first batch of `bytes`; nothing if the response ends inside it, which is normal.
absl::StatusOr<std::optional<RecordBatchView>> FirstBatch(std::string_view bytes) {
  if (bytes.size() <= layout::kMagicAt) return std::nullopt;
  if (const auto magic = LoadBig<int8_t>(bytes.data() + layout::kMagicAt); magic != kBatchMagic)
    return MakeError(Reason::INVALID_BATCH, "it has format ", +magic, ", and only 2 is supported");
  const size_t size = kBatchPrefixBytes + LoadBig<uint32_t>(bytes.data() + layout::kLengthAt);
  if (size > limits::kMaxBatchBytes)
    return MakeError(Reason::BATCH_TOO_LARGE, "it has ", size, " bytes, more than ",
                     limits::kMaxBatchBytes);
  if (size > bytes.size()) return std::nullopt;
  VARVE_ASSIGN_OR_RETURN(const RecordBatchView batch,
                         RecordBatchView::Parse(bytes.substr(0, size)));
  if (!batch.crc_ok()) return MakeError(Reason::CORRUPT_BATCH, "its CRC is wrong");
  constexpr Offset kLargestBase{std::numeric_limits<int64_t>::max() - 2 * kWidestBatch};
  if (batch.base_offset() < Offset{0} || batch.base_offset() > kLargestBase ||
      batch.last_offset_delta() < 0 || batch.last_offset_delta() == kWidestBatch ||
      batch.record_count() < 0)
    return MakeError(Reason::INVALID_BATCH, "its offsets or its record count are impossible");
  return batch;
}

// Kafka's rule: a producer's batches are aborted from a listed first offset to its abort marker.
class AbortFilter {
 public:
  explicit AbortFilter(std::vector<SourceRecords::Aborted> listed) : listed_(std::move(listed)) {
    std::ranges::sort(listed_, {}, &SourceRecords::Aborted::first_offset);
  }

  absl::StatusOr<bool> IsCommittedData(const RecordBatchView& batch) {
    for (; next_ < listed_.size() && listed_[next_].first_offset <= batch.last_offset().value();
         ++next_)
      aborting_.insert(listed_[next_].producer);
    if (!batch.is_control())
      return !batch.is_transactional() || !aborting_.contains(batch.producer_id());
    RecordBatchReader reader(batch, limits::kMiB);
    const RecordView* marker = reader.Next();
    VARVE_RETURN_IF_ERROR(reader.status());
    if (marker == nullptr) return false;  // Compaction has removed it.
    if (!marker->key || marker->key->size() < 4)
      return MakeError(Reason::INVALID_BATCH, "its control record has no type");
    if (LoadBig<int16_t>(marker->key->data() + 2) == 0) aborting_.erase(batch.producer_id());
    return false;
  }

 private:
  std::vector<SourceRecords::Aborted> listed_;
  size_t next_ = 0;
  std::set<int64_t> aborting_;
};

absl::Status ScanInto(const SourceRecords& records, CommittedBatches* out) {
  AbortFilter filter(records.aborted);
  Offset previous_end{0};
  for (std::string_view rest = records.bytes.view();;) {
    VARVE_ASSIGN_OR_RETURN(const std::optional<RecordBatchView> batch, FirstBatch(rest));
    // Kafka takes the high watermark before it reads, so the next fetch may allow the batch.
    if (!batch || batch->last_offset() >= records.high_watermark) return absl::OkStatus();
    rest.remove_prefix(batch->bytes().size());
    if (batch->base_offset() < previous_end)
      return MakeError(Reason::INVALID_BATCH, "it begins at the earlier offset ",
                       batch->base_offset());
    previous_end = batch->last_offset() + 1;
    VARVE_ASSIGN_OR_RETURN(const bool committed, filter.IsCommittedData(*batch));
    if (previous_end <= out->next) continue;
    if (batch->base_offset() > out->next || batch->record_count() <= batch->last_offset_delta())
      out->has_holes = true;
    if (committed && batch->record_count() > 0) out->batches.push_back(*batch);
    out->next = previous_end;
  }
}

// Parses every record, and returns the largest timestamp.
absl::StatusOr<WallTime> ValidateRecords(const RecordBatchView& batch) {
  // The smallest number would ask the log to stamp the batch with its own time.
  WallTime newest{std::numeric_limits<int64_t>::min() + 1};
  RecordBatchReader reader(batch);
  reader.SkipRecordsAbove(kLargestParsedRecord);
  while (const RecordView* record = reader.Next()) newest = std::max(newest, record->timestamp);
  VARVE_RETURN_IF_ERROR(reader.status());
  return newest;
}

// The batch's records from `base` on, in a batch that begins there; empty if there are none.
absl::StatusOr<std::string> RebaseBatch(const RecordBatchView& batch, Offset base) {
  std::string records;
  int32_t count = 0;
  RecordBatchReader reader(batch);
  while (const RecordView* record = reader.Next()) {
    if (record->offset < base) continue;
    const uint64_t time_delta = static_cast<uint64_t>(record->timestamp.value()) -
                                static_cast<uint64_t>(batch.base_timestamp().value());
    varve::internal::AppendRecord(static_cast<int64_t>(time_delta),
                                  static_cast<int32_t>(record->offset - base), record->key,
                                  record->value, record->headers, &records);
    ++count;
  }
  VARVE_RETURN_IF_ERROR(reader.status());
  if (count == 0) return std::string();
  VARVE_ASSIGN_OR_RETURN(const std::string compressed, Compress(batch.codec(), records));
  std::string out = StrCat(batch.bytes().substr(0, kBatchHeaderBytes), compressed);
  if (out.size() > limits::kMaxBatchBytes)
    return MakeError(Reason::BATCH_TOO_LARGE, "its later records take ", out.size(), " bytes");
  StoreBig(out.data() + layout::kBaseOffsetAt, base.value());
  StoreBig(out.data() + layout::kLengthAt, static_cast<int32_t>(out.size() - kBatchPrefixBytes));
  StoreBig(out.data() + layout::kLastOffsetDeltaAt,
           static_cast<int32_t>(batch.last_offset() - base));
  StoreBig(out.data() + layout::kRecordCountAt, count);
  return out;
}

Problem InvalidAt(Offset offset, const absl::Status& why) {
  return {kSourceInvalid,
          StrCat("the source's batch at offset ", offset, " cannot be copied: ", MessageOf(why))};
}

// Collects the batches of one step. Their CRCs are computed last, because a gap widens them.
class StepBuilder {
 public:
  explicit StepBuilder(const CopyPosition& from) {
    step_.next = from;
    step_.next.in_gap = false;
  }

  // Compares what the source has below the local end, up to `scanned`, with the local log.
  std::optional<Problem> Compare(const std::vector<RecordBatchView>& batches, Offset scanned) {
    CopyPosition& at = step_.next;
    if (at.checked()) return std::nullopt;
    std::vector<RecordDigest> found;
    for (const RecordBatchView& batch : batches) {
      if (batch.base_offset() >= at.end || found.size() > 1) break;
      if (absl::Status read = AddDigests(batch, at.fetch, at.end, &found); !read.ok())
        return InvalidAt(batch.base_offset(), read);
    }
    bool seen = false;
    for (const RecordDigest& record : found) {
      const bool is_last = at.last_record && record.offset == at.last_record->offset;
      if (is_last ? record.digest != at.last_record->digest : !at.compacted)
        return Replaced(record.offset);
      seen = seen || is_last;
      step_.unconfirmed = step_.unconfirmed || !is_last;
    }
    if (at.last_record && scanned > at.last_record->offset) {
      if (!seen && !at.compacted) return Replaced(at.last_record->offset);
      step_.unconfirmed = step_.unconfirmed || !seen;
      at.last_record.reset();
    }
    at.fetch = std::min(scanned, at.end);
    return std::nullopt;
  }

  absl::Status Add(const RecordBatchView& batch) {
    const Offset end = step_.next.end;
    if (batch.last_offset() < end) return absl::OkStatus();
    if (batch.base_offset() < end) {
      VARVE_ASSIGN_OR_RETURN(const std::string later, RebaseBatch(batch, end));
      return later.empty() ? absl::OkStatus() : AddAlone(*RecordBatchView::Parse(later));
    }
    if (!small_.empty() && small_.Add(batch)) return absl::OkStatus();
    VARVE_RETURN_IF_ERROR(AddMerged());
    return small_.Add(batch) ? absl::OkStatus() : AddAlone(batch);
  }

  // Adds the small batches that wait for more.
  absl::Status AddMerged() {
    if (small_.empty()) return absl::OkStatus();
    VARVE_ASSIGN_OR_RETURN(const std::string bytes, small_.Finish());
    const RecordBatchView merged = *RecordBatchView::Parse(bytes);
    return AddValid(merged, merged.max_timestamp());
  }

  absl::Status AddAlone(const RecordBatchView& batch) {
    VARVE_ASSIGN_OR_RETURN(const WallTime newest, ValidateRecords(batch));
    return AddValid(batch, newest);
  }

  absl::Status AddValid(const RecordBatchView& batch, WallTime newest) {
    VARVE_RETURN_IF_ERROR(FillTo(batch.base_offset()));
    char* const header = Push(batch.bytes(), int64_t{batch.last_offset_delta()} + 1);
    constexpr uint16_t kKept =
        layout::kCodecBits | layout::kLogAppendTimeBit | layout::kDeleteHorizonBit;
    StoreBig(header + layout::kAttributesAt, static_cast<uint16_t>(batch.attributes() & kKept));
    StoreBig(header + layout::kMaxTimestampAt, newest.value());
    StoreBig(header + layout::kProducerIdAt, kNoProducerId);
    StoreBig(header + layout::kProducerEpochAt, kNoProducerEpoch);
    StoreBig(header + layout::kBaseSequenceAt, kNoSequence);
    return absl::OkStatus();
  }

  absl::Status FillTo(Offset to) {
    CopyPosition& at = step_.next;
    if (to - at.end > kWidestGap)
      return MakeError(Reason::INVALID_BATCH, "it follows a gap of ", to - at.end, " offsets");
    while (at.end < to) {
      if (step_.batches.empty() || step_.batches.back().width == kWidestBatch)
        Push(EmptyRecordBatch(0), 0);
      uint32_t& width = step_.batches.back().width;
      const int64_t added = std::min(to - at.end, kWidestBatch - width);
      width += static_cast<uint32_t>(added);
      at.fetch = at.end = at.end + added;
    }
    return absl::OkStatus();
  }

  CopyStep Finish(std::optional<Problem> problem) {
    for (CopiedBatch& batch : step_.batches) {
      char* const header = batch.frame.payload();
      StoreBig(header + layout::kLastOffsetDeltaAt, static_cast<int32_t>(batch.width - 1));
      StoreBig(header + layout::kCrcAt,
               Crc32c(batch.frame.payload_view().substr(kBatchCrcCoversFrom)));
    }
    step_.problem = std::move(problem);
    return std::move(step_);
  }

 private:
  static Problem Replaced(Offset offset) {
    return {kSourceTruncated,
            StrCat("the source has replaced its log: offset ", offset, " differs from the copy")};
  }

  char* Push(std::string_view bytes, int64_t width) {
    CopyPosition& at = step_.next;
    step_.batches.push_back({FrameBuffer::Copy(bytes), at.end, static_cast<uint32_t>(width)});
    at.fetch = at.end = at.end + width;
    char* const header = step_.batches.back().frame.payload();
    StampBatch(header, step_.batches.back().base, kNoLeaderEpoch);
    return header;
  }

  CopyStep step_;
  BatchMerger small_;
};

}  // namespace

CommittedBatches ScanBatches(const SourceRecords& records, Offset from) {
  CommittedBatches out{.next = from};
  out.status = ScanInto(records, &out);
  return out;
}

absl::Status AddDigests(const RecordBatchView& batch, Offset from, Offset to,
                        std::vector<RecordDigest>* out) {
  std::string encoded;
  RecordBatchReader reader(batch);
  while (const RecordView* record = reader.Next()) {
    if (record->offset < from || record->offset >= to) continue;
    encoded.clear();
    varve::internal::AppendRecord(record->timestamp.value(), 0, record->key, record->value,
                                  record->headers, &encoded);
    out->push_back({record->offset, uint64_t{encoded.size()} << 32 | Crc32c(encoded),
                    record->key ? std::hash<std::string_view>()(*record->key) : 0,
                    !record->key || !record->value, record->timestamp});
  }
  return reader.status();
}

CopyStep CopyBatches(const SourceRecords& records, const CopyPosition& from) {
  const CommittedBatches scan = ScanBatches(records, from.fetch);
  StepBuilder builder(from);
  std::optional<Problem> problem = builder.Compare(scan.batches, scan.next);
  for (size_t i = 0; i < scan.batches.size() && !problem; ++i)
    if (absl::Status added = builder.Add(scan.batches[i]); !added.ok())
      problem = InvalidAt(scan.batches[i].base_offset(), added);
  if (!problem) {
    absl::Status rest = builder.AddMerged();
    if (rest.ok()) rest = builder.FillTo(scan.next);
    rest.Update(scan.status);
    if (!rest.ok()) problem = InvalidAt(scan.next, rest);
  }
  CopyStep step = builder.Finish(std::move(problem));
  step.has_holes = scan.has_holes && step.next.end > from.end;
  return step;
}

CopyStep CopyGap(const CopyPosition& from, Offset to) {
  StepBuilder builder({from.end, from.end, std::nullopt, from.compacted});
  const absl::Status filled = builder.FillTo(to);
  return builder.Finish(filled.ok() ? std::nullopt : std::optional(InvalidAt(to, filled)));
}

CopyStep CopyFinalGap(const CopyPosition& from, Offset to) {
  CopyStep step = CopyGap(from, to);
  step.next.fetch = from.fetch;
  step.next.in_gap = true;
  step.has_holes = to > from.end;
  step.unconfirmed = from.last_record.has_value();
  return step;
}

}  // namespace varve::server::mirror
