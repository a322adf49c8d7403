#include "storage/log/record_time_search.h"

#include <algorithm>
#include <functional>
#include <limits>
#include <mutex>
#include <set>

#include "common/base/error.h"
#include "common/base/limits.h"
#include "common/record/record_batch.h"
#include "storage/lost_entries.h"

namespace varve::storage {
namespace {

// One pass over the log for records whose timestamps reach a threshold. To find the maximum, the
// pass raises the threshold above each match and continues. A search for a time fails if its match
// directly follows unreadable records, which may have matched as well.
class RecordTimeScan {
 public:
  RecordTimeScan(WallTime threshold, Offset end, bool to_maximum)
      : threshold_(threshold), end_(end), to_maximum_(to_maximum) {}

  absl::StatusOr<std::optional<RecordLookup>> Run(ReplicaFiles& files, BlockingRead read) {
    while (!finished_ && SkipAhead(files)) {
      const absl::StatusOr<ReadResult> result = read(at_, 2 * limits::kIndexIntervalBytes);
      if (ReasonOf(result.status()) == Reason::OFFSET_OUT_OF_RANGE && WasTrimmed(files)) continue;
      if (const std::optional<LogGap> gap = GapOf(result.status())) {
        if (!to_maximum_) doubt_.Update(result.status());
        at_ = std::max(at_ + 1, gap->next_offset);
        continue;
      }
      if (!result.ok()) return result.status();
      const Offset before = at_;
      for (const Entry& entry : result->entries) VARVE_RETURN_IF_ERROR(Visit(entry));
      if (at_ == before) break;
    }
    if (!doubt_.ok()) return doubt_;
    return found_;
  }

 private:
  // Moves past everything that the indexes rule out. Returns false if nothing is left.
  bool SkipAhead(ReplicaFiles& files) {
    std::unique_lock lock(files.mutex);
    if (!files.log_open) return false;
    at_ = std::max(at_, files.scalars.start.offset);
    for (size_t i = SegmentWith(files, at_); i < files.segments.size(); ++i) {
      const std::shared_ptr<Segment> segment = files.segments[i].segment;
      // The index of a damaged segment is incomplete; reading the segment reports the damage.
      const bool damaged = !files.segments[i].damage.ok();
      if (!damaged && segment->times().max_record_timestamp < threshold_) continue;
      lock.unlock();
      Offset from = segment->base_offset();
      if (!damaged) from = segment->BeforeRecordTime(threshold_).value_or(from);
      if (from > at_) doubt_ = absl::OkStatus();
      at_ = std::max(at_, from);
      return at_ < end_;
    }
    if (at_ < end_) doubt_ = absl::OkStatus();  // All later records are older.
    return false;
  }

  bool WasTrimmed(ReplicaFiles& files) const {
    std::lock_guard lock(files.mutex);
    return at_ < files.scalars.start.offset;
  }

  absl::Status Visit(const Entry& entry) {
    if (entry.header.base_offset >= end_) finished_ = true;
    if (finished_ || entry.header.kind != EntryKind::kData) return absl::OkStatus();
    const Offset from = at_;
    at_ = std::max(at_, entry.header.next_offset());
    VARVE_ASSIGN_OR_RETURN(const RecordBatchView batch, RecordBatchView::Parse(entry.payload()));
    if (batch.max_timestamp() < threshold_) {
      doubt_ = absl::OkStatus();
      return absl::OkStatus();
    }
    if (!to_maximum_ && IsPlaceholder(entry)) return PlaceholderError(entry);
    RecordBatchReader reader(batch);
    while (const RecordView* record = reader.Next()) {
      if (record->offset < from || record->timestamp < threshold_) continue;
      found_ = RecordLookup{record->offset, record->timestamp, entry.header.term,
                            entry.header.append_time};
      finished_ = !to_maximum_ || record->timestamp.value() == std::numeric_limits<int64_t>::max();
      if (finished_) break;
      threshold_ = record->timestamp + 1;
    }
    if (!found_ || found_->offset > from) doubt_ = absl::OkStatus();
    return reader.status();
  }

  WallTime threshold_;
  const Offset end_;
  const bool to_maximum_;
  Offset at_;
  bool finished_ = false;
  std::optional<RecordLookup> found_;
  absl::Status doubt_;  // names the gap that the scan has just passed
};

// Returns thresholds from which to search for the maximum, the highest first. A search from the
// highest reads little, but finds nothing if that record was deleted or truncated.
std::set<WallTime, std::greater<>> LikelyMaxima(ReplicaFiles& files, Offset end) {
  std::set<WallTime, std::greater<>> maxima = {WallTime{0}};
  std::unique_lock lock(files.mutex);
  if (files.segments.empty()) return maxima;
  const size_t whole = SegmentWith(files, end);
  for (size_t i = 0; i < whole; ++i)
    maxima.insert(std::max(files.segments[i].segment->times().max_record_timestamp, WallTime{0}));
  const std::shared_ptr<Segment> last = files.segments[whole].segment;
  lock.unlock();
  maxima.insert(std::max(last->MaxRecordTimeBelow(end), WallTime{0}));
  return maxima;
}

}  // namespace

absl::StatusOr<std::optional<RecordLookup>> SearchRecordTime(ReplicaFiles& files, BlockingRead read,
                                                             std::optional<WallTime> time,
                                                             Offset end) {
  if (time)
    return RecordTimeScan(std::max(*time, WallTime{0}), end, /*to_maximum=*/false).Run(files, read);
  for (const WallTime threshold : LikelyMaxima(files, end)) {
    auto found = RecordTimeScan(threshold, end, /*to_maximum=*/true).Run(files, read);
    if (!found.ok() || found->has_value()) return found;
  }
  return std::nullopt;
}

}  // namespace varve::storage
