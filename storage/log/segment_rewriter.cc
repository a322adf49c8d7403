#include "storage/log/segment_rewriter.h"

#include <limits>
#include <utility>

#include "common/base/error.h"
#include "common/log/aborted_ranges.h"
#include "common/log/meta_entry.h"
#include "common/record/record_batch.h"
#include "common/record/record_batch_thin.h"
#include "storage/lost_entries.h"

namespace varve::storage {
namespace {

absl::Status Unreadable(const Entry& entry, const absl::Status& why) {
  return MakeError(Reason::DATA_LOSS, "group ", entry.header.group, ", entry ",
                   entry.header.first_index, " cannot be compacted: ", MessageOf(why));
}

// Stays for whoever asks what the log went through; all else that has no records is also known from
// the journal, or from the segment start behind it.
bool IsKeptForever(const Entry& entry) {
  if (entry.header.kind != EntryKind::kMeta) return IsPlaceholder(entry);
  const auto body = DecodeMeta(entry.payload());
  return !body.ok() || std::holds_alternative<RecordedLoss>(*body);
}

// Ranges of unknown outcomes have no producer, and so come last in the table.
bool HasUnknownOutcome(const TransactionVerdicts& transactions, Offset offset) {
  for (auto at = transactions.aborted.rbegin(); at != transactions.aborted.rend(); ++at) {
    const AbortedRange range = DecodeAbortedRange(at->first, at->second);
    if (range.pair.exists()) break;
    if (range.first <= offset && offset <= range.marker) return true;
  }
  return false;
}

}  // namespace

absl::StatusOr<bool> KeyScan::Take(const Entry& entry) {
  if (entry.header.base_offset >= transactions_.undecided_from) return false;
  if (entry.header.kind == EntryKind::kData) {
    full_ = newest_.size() >= most_keys_;
    if (full_) return false;
    const auto batch = RecordBatchView::Parse(entry.payload());
    if (!batch.ok()) return Unreadable(entry, batch.status());
    if (batch->is_transactional() && HasUnknownOutcome(transactions_, entry.header.base_offset))
      return false;
    RecordBatchReader reader(*batch);
    while (const RecordView* record = transactions_.Counts(*batch) ? reader.Next() : nullptr)
      if (record->key) newest_.Put(*record->key, record->offset);
    if (!reader.status().ok()) return Unreadable(entry, reader.status());
  }
  through_ = entry.header.last_index;
  return true;
}

// Whether something stays of it.
absl::StatusOr<bool> SegmentRewriter::Thin(const Entry& entry, std::string* batch) {
  const auto view = RecordBatchView::Parse(entry.payload());
  if (!view.ok()) return Unreadable(entry, view.status());
  if (!rules_.transactions->Counts(*view)) {
    if (!view->is_control()) counts_.records_removed += static_cast<uint64_t>(view->record_count());
    changed_ = true;
    return false;
  }
  const std::optional<WallTime> horizon = DeleteHorizonOf(*view);
  const bool tombstones_go = horizon && *horizon <= rules_.now;
  auto thin = ThinRecordBatch(*view, rules_.delete_horizon, [&](const RecordView& record) {
    if (!record.key) return true;
    if (!record.value && tombstones_go) {
      counts_.last_tombstone = entry.header.first_index;
      return false;
    }
    const std::optional<Offset> newest = rules_.newest->Find(*record.key);
    if (newest && *newest > record.offset) return false;
    if (!record.value)
      counts_.tombstones_until =
          std::max(counts_.tombstones_until, horizon.value_or(rules_.delete_horizon));
    return true;
  });
  if (!thin.ok()) return Unreadable(entry, thin.status());
  counts_.records_removed += thin->removed;
  changed_ = changed_ || thin->removed > 0 || !thin->bytes.empty();
  *batch = std::move(thin->bytes);
  return thin->kept > 0;
}

absl::Status SegmentRewriter::Take(Entry entry, std::vector<Entry>* out) {
  const EntryHeader header = entry.header;
  const bool begins = !std::exchange(begun_, true);
  if (begins || header.last_index > rules_.through || IsKeptForever(entry)) {
    Flush(out);
    // A segment start within a segment would begin another.
    if (begins || header.kind != EntryKind::kMeta || !IsSegmentStart(entry.payload())) {
      out->push_back(std::move(entry));
      return absl::OkStatus();
    }
  }
  if (header.kind == EntryKind::kData) {
    std::string batch;
    VARVE_ASSIGN_OR_RETURN(const bool stays, Thin(entry, &batch));
    if (stays) {
      Flush(out);
      pending_ = Pending{header, std::move(entry), std::move(batch)};
      return absl::OkStatus();
    }
  }
  Absorb(header, out);
  return absl::OkStatus();
}

void SegmentRewriter::Absorb(const EntryHeader& header, std::vector<Entry>* out) {
  if (pending_) {
    EntryHeader& wide = pending_->header;
    if (wide.term == header.term &&
        header.last_offset - wide.base_offset < std::numeric_limits<int32_t>::max()) {
      wide.last_index = header.last_index;
      wide.last_offset = header.last_offset;
      changed_ = true;
      return;
    }
    Flush(out);
  }
  pending_ = Pending{header, std::nullopt, {}};
}

void SegmentRewriter::Flush(std::vector<Entry>* out) {
  if (!pending_) return;
  Pending pending = *std::exchange(pending_, std::nullopt);
  EntryHeader& header = pending.header;
  const auto delta = static_cast<int32_t>(header.last_offset - header.base_offset);
  if (header.last_index > header.first_index) header.flags |= kEntryFlagCompacted;
  if (!pending.old) {
    changed_ = changed_ || header.kind == EntryKind::kConfig || header.kind == EntryKind::kMeta;
    header.kind = header.zero_width() ? EntryKind::kBarrier : EntryKind::kData;
    pending.batch = header.zero_width() ? "" : EmptyRecordBatch(delta);
  } else if (header != pending.old->header) {
    const std::string_view old = pending.batch.empty() ? pending.old->payload() : pending.batch;
    pending.batch = WidenRecordBatch(std::string(old), delta);
  } else if (pending.batch.empty()) {
    return out->push_back(*std::move(pending.old));
  }
  out->push_back(FrameBuffer::Copy(pending.batch).Seal(header));
}

}  // namespace varve::storage
