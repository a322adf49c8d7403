#include "server/partition/log/offset_gaps.h"

#include <algorithm>
#include <iterator>
#include <string>
#include <utility>

#include "common/log/transaction_state.h"
#include "common/record/record_batch.h"
#include "common/record/record_batch_thin.h"

namespace varve::server {

bool BatchHasRecordFrom(const Entry& entry, Offset from) {
  const auto batch = RecordBatchView::Parse(entry.payload());
  if (!batch.ok()) return true;
  if (batch->record_count() == 0) return false;
  if (entry.header.base_offset + batch->record_count() > from) return true;
  constexpr size_t kLargestRecordInMemory = 1024;
  RecordBatchReader reader(*batch);
  reader.SkipRecordsAbove(kLargestRecordInMemory);
  while (const RecordView* record = reader.Next())
    if (record->offset >= from) return true;
  return !reader.status().ok();
}

namespace {

bool HoldsTransactionalBatch(const Entry& entry) {
  const auto batch = RecordBatchView::Parse(entry.payload());
  return batch.ok() && batch->is_transactional();
}

}  // namespace

Entry MarkerAtEndOf(const Entry& entry) {
  const RecordBatchView batch = *RecordBatchView::Parse(entry.payload());
  TransactionMarker marker;
  marker.pair = {std::max<int64_t>(batch.producer_id(), 0),
                 std::max<int16_t>(batch.producer_epoch(), 0)};
  marker.outcome = TransactionOutcome::kAborted;
  EntryHeader header = entry.header;
  header.base_offset = header.last_offset;
  return FrameBuffer::Copy(EncodeMarker(marker, header.append_time)).Seal(header);
}

bool HasRecordFrom(const std::vector<Entry>& entries, Offset from) {
  return std::any_of(entries.rbegin(), entries.rend(),
                     [from](const Entry& entry) { return BatchHasRecordFrom(entry, from); });
}

void DropEmptyBatches(Offset from, Markers markers, std::vector<Entry>* entries) {
  const auto is_empty = [from](const Entry& entry) { return !BatchHasRecordFrom(entry, from); };
  const auto last = std::prev(entries->end());
  entries->erase(std::remove_if(entries->begin(), last, is_empty), last);
  if (markers == Markers::kShownWithoutEmptyReads && !HasRecordFrom(*entries, Offset{}))
    entries->clear();
}

void MarkRemovedEnd(Markers markers, std::vector<Entry>* entries) {
  if (markers != Markers::kShown &&
      std::none_of(entries->begin(), entries->end(), HoldsTransactionalBatch))
    return;
  Entry& last = entries->back();
  if (BatchHasRecordFrom(last, last.header.last_offset)) return;
  Entry marker = MarkerAtEndOf(last);
  if (RecordBatchView::Parse(last.payload())->record_count() == 0) {
    entries->pop_back();
  } else {
    EntryHeader header = last.header;
    header.last_offset = header.last_offset - 1;
    last = FrameBuffer::Copy(WithoutLastOffset(std::string(last.payload()))).Seal(header);
  }
  entries->push_back(std::move(marker));
}

}  // namespace varve::server
