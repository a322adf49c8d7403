#include "server/service/share/share_read.h"

#include <algorithm>
#include <iterator>
#include <optional>
#include <string>
#include <utility>

#include "common/base/limits.h"
#include "common/record/record_batch.h"
#include "common/record/record_batch_thin.h"

namespace varve::server {
namespace {

// Cutting a smaller batch would save less than it costs.
constexpr size_t kLeastBytesToCut = 4 * limits::kKiB;

// Compaction leaves batches that span far more offsets than they have records. An unreadable batch
// counts as complete, so that it reaches the client.
std::vector<LogSlice::Span> SpansOf(const Entry& entry) {
  const LogSlice::Span whole{entry.header.base_offset, entry.header.last_offset};
  const auto batch = RecordBatchView::Parse(entry.payload());
  if (!batch.ok() || batch->record_count() == whole.last - whole.first + 1) return {whole};
  std::vector<LogSlice::Span> spans;
  RecordBatchReader reader(*batch);
  reader.SkipRecordsAbove(limits::kKiB);
  while (const RecordView* record = reader.Next()) {
    if (!spans.empty() && spans.back().last + 1 == record->offset)
      spans.back().last = record->offset;
    else
      spans.push_back({record->offset, record->offset, /*ends_batch=*/false});
  }
  if (!reader.status().ok()) return {whole};
  if (!spans.empty()) spans.back().ends_batch = true;
  return spans;
}

SharedBytes PartOf(const Entry& entry, Offset first, Offset last) {
  const EntryHeader& header = entry.header;
  const int64_t needed =
      std::min(last, header.last_offset) - std::max(first, header.base_offset) + 1;
  if (header.payload_bytes >= kLeastBytesToCut &&
      needed * 4 <= (header.next_offset() - header.base_offset) * 3) {
    const auto batch = RecordBatchView::Parse(entry.payload());
    std::optional<std::string> part =
        batch.ok() ? CutRecordBatch(*batch, first, last) : std::nullopt;
    if (part) return SharedBytes::Take(*std::move(part));
  }
  return entry.frame.Slice(kEntryHeaderBytes, header.payload_bytes);
}

}  // namespace

LogSlice SliceOfRead(Offset from, const ReadOutcome& read, size_t max_bytes, bool at_least_one) {
  LogSlice slice{from, read.next_offset, {}};
  size_t bytes = 0;
  for (const Entry& entry : read.entries) {
    const bool must_fit = bytes > 0 || !at_least_one;
    bytes += entry.header.payload_bytes;
    if (must_fit && bytes > max_bytes) {
      slice.to = std::max(from, entry.header.base_offset);
      break;
    }
    const std::vector<LogSlice::Span> spans = SpansOf(entry);
    slice.spans.insert(slice.spans.end(), spans.begin(), spans.end());
  }
  return slice;
}

std::vector<SharedBytes> BatchesOf(const std::vector<AcquiredRange>& acquired,
                                   const std::vector<Entry>& entries) {
  std::vector<SharedBytes> batches;
  for (const Entry& entry : entries) {
    const auto first =
        std::ranges::lower_bound(acquired, entry.header.base_offset, {}, &AcquiredRange::last);
    const auto end =
        std::ranges::upper_bound(acquired, entry.header.last_offset, {}, &AcquiredRange::first);
    if (first < end) batches.push_back(PartOf(entry, first->first, std::prev(end)->last));
  }
  return batches;
}

void ReadRest::MoveTo(Offset from, Isolation isolation, const LogBounds& bounds) {
  if (from < std::max(from_, bounds.log_start) || from >= end() || isolation != isolation_) {
    *this = {};
    read_.next_offset = from;
  }
  from_ = from;
  isolation_ = isolation;
  read_.bounds = bounds;
  auto kept = read_.entries.begin();
  for (; kept != read_.entries.end() && kept->header.last_offset < from; ++kept)
    bytes_ -= kept->header.payload_bytes;
  read_.entries.erase(read_.entries.begin(), kept);
}

bool ReadRest::Append(const ReadOutcome& read) {
  if (from_ < end() && !read.entries.empty() && read.entries.front().header.base_offset < end())
    return false;
  for (const Entry& entry : read.entries) bytes_ += entry.header.payload_bytes;
  read_.entries.insert(read_.entries.end(), read.entries.begin(), read.entries.end());
  read_.next_offset = read.next_offset;
  read_.bounds = read.bounds;
  return true;
}

}  // namespace varve::server
