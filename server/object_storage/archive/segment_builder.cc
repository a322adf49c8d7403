#include "server/object_storage/archive/segment_builder.h"

#include "common/base/error.h"
#include "common/log/transaction_state.h"
#include "storage/lost_entries.h"

namespace varve::server {

absl::Status SegmentBuilder::Add(const Entry& entry) {
  const EntryHeader& header = entry.header;
  if (complete() || header.kind != EntryKind::kData || header.next_offset() <= next_)
    return absl::OkStatus();
  if (header.base_offset > next_)
    return MakeError(Reason::DATA_LOSS, "the log has offset ", header.base_offset, " in place of ",
                     next_);
  VARVE_ASSIGN_OR_RETURN(const RecordBatchView batch, RecordBatchView::Parse(entry.payload()));
  const ArchiveSpan span{next_, header.next_offset(), header.append_time, batch.max_timestamp(),
                         header.term};
  if (open_.empty() || index_.blocks.back().bytes >= kArchiveBlockBytes)
    index_.blocks.push_back({span, part_, static_cast<uint32_t>(open_.size()), 0});
  index_.blocks.back().span.Extend(span);
  index_.blocks.back().bytes += static_cast<uint32_t>(entry.frame.size());
  // A string that grows by itself would take up to twice the part's size.
  if (const size_t size = open_.size() + entry.frame.size(); size > open_.capacity()) {
    std::string larger;
    larger.reserve(std::max(size, size < kArchiveBlockBytes ? kArchiveBlockBytes : part_bytes_));
    open_ = std::move(larger.append(open_));
  }
  open_ += entry.frame.view();
  if (batch.is_transactional() && !batch.is_control()) NoteOutcome(header, batch);
  if (storage::IsPlaceholder(entry)) {
    if (index_.lost.empty() || index_.lost.back().to != next_) index_.lost.push_back({next_, {}});
    index_.lost.back().to = header.next_offset();
  }
  next_ = header.next_offset();
  return absl::OkStatus();
}

void SegmentBuilder::NoteOutcome(const EntryHeader& header, const RecordBatchView& batch) {
  const Offset offset = header.base_offset;
  const bool known = CheckOutcomeKnown(*upload_.outcomes, offset).ok();
  if (known && !IsAborted(*upload_.outcomes, {batch.producer_id(), batch.producer_epoch()}, offset))
    return;
  std::vector<OffsetRange>& ranges = known ? index_.aborted : index_.unknown;
  if (ranges.empty() || ranges.back().to != offset) ranges.push_back({offset, offset});
  ranges.back().to = header.next_offset();
}

std::string SegmentBuilder::TakePart() {
  ++part_;
  return std::exchange(open_, {});
}

}  // namespace varve::server
