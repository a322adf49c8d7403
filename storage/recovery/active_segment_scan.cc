#include "storage/recovery/active_segment_scan.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "common/log/meta_entry.h"
#include "storage/log/damaged_segment.h"

namespace varve::storage {
namespace {

class ActiveSegmentScanner {
 public:
  ActiveSegmentScanner(Segment& segment, const ReplicaRecord& record,
                       const std::optional<std::vector<EpochStart>>& earlier)
      : segment_(segment), record_(record), earlier_(earlier) {}

  void OnEntry(const Entry& entry, uint64_t position) {
    const EntryHeader& header = entry.header;
    if (gap_end_) CloseGap(&header);
    segment_.Note(header, MaxRecordTimestamp(header, entry.frame.view()), position);
    if (header.first_index == segment_.first_index()) TakeSegmentStart(entry);
    if (header.term < term() || header.append_time < time_) failed_ = true;
    if (scan_.epochs.empty() || header.term > term())
      scan_.epochs.push_back({header.term, header.first_index, header.base_offset});
    time_ = header.append_time;
    AddEnd({header.last_index, header.term, header.next_offset(), time_},
           position + header.frame_bytes());
    if (header.kind != EntryKind::kMeta || header.first_index <= committed()) return;
    if (const std::optional<Offset> log_start = TrimOf(entry.payload()))
      scan_.pending_trims.push_back({header.first_index, std::min(*log_start, header.base_offset)});
  }

  void OnGap(const LogGap& gap, uint64_t end) {
    if (gap_end_ || gap.next_index - 1 > std::min(committed(), record_.sync_point.index))
      failed_ = true;
    scan_.gaps.push_back(gap);
    gap_end_ = end;
    if (gap.first_index != segment_.first_index()) return;
    EntryHeader start;  // The index must begin with the file's first frame.
    start.first_index = gap.first_index;
    start.base_offset = gap.first_offset;
    segment_.Note(start, WallTime{-1}, kFileHeaderBytes);
    if (!earlier_) failed_ = true;
    scan_.epochs = earlier_.value_or(std::vector<EpochStart>());
    if (scan_.epochs.empty())
      BeginTerm({record_.scalars.start.previous_term, gap.first_index, gap.first_offset});
  }

  std::optional<ActiveSegmentScan> Finish(uint64_t file_bytes) {
    if (gap_end_) {
      // Only the sync point says where the last frame ends.
      if (record_.sync_point.position > file_bytes) return std::nullopt;
      gap_end_ = record_.sync_point.position;
      time_ = record_.scalars.end.append_time;
      CloseGap(nullptr);
    }
    if (failed_ || scan_.gaps.empty() || scan_.tail.back().end != record_.scalars.end)
      return std::nullopt;
    return std::move(scan_);
  }

 private:
  [[nodiscard]] Index committed() const { return record_.scalars.commit_index; }
  [[nodiscard]] Term term() const {
    return scan_.epochs.empty() ? Term{} : scan_.epochs.back().term;
  }

  void TakeSegmentStart(const Entry& entry) {
    const absl::StatusOr<MetaBody> body = DecodeMeta(entry.payload());
    const auto* start = body.ok() ? std::get_if<SegmentStart>(&*body) : nullptr;
    if (entry.header.kind != EntryKind::kMeta || start == nullptr) {
      failed_ = true;
    } else {
      scan_.epochs = start->epochs;
    }
  }

  void BeginTerm(const EpochStart& epoch) {
    if (!scan_.epochs.empty() && scan_.epochs.back().index == epoch.index) scan_.epochs.pop_back();
    scan_.epochs.push_back(epoch);
  }

  // `next` is null at the end of the log.
  void CloseGap(const EntryHeader* next) {
    const LogGap& gap = scan_.gaps.back();
    const Term later = next != nullptr ? next->term : record_.scalars.end.last_term;
    if (later > term()) PlaceTerm(gap, later, next);
    AddEnd({gap.next_index - 1, term(), gap.next_offset, time_}, gap_end_.value_or(0));
    gap_end_.reset();
  }

  // A leader begins its term with a barrier, and term 0 has only the first entry of a log.
  void PlaceTerm(const LogGap& gap, Term later, const EntryHeader* next) {
    const bool next_is_barrier = next != nullptr && next->kind == EntryKind::kBarrier;
    const Index first = std::max(gap.first_index, segment_.first_index() + 1);
    const uint64_t unknown = gap.next_index - first;  // entries other than the segment start
    if (unknown == 0) {
      if (!next_is_barrier && gap.first_index > Index{1})
        BeginTerm({later, gap.first_index, gap.first_offset});
    } else if (later == Term{1} ||
               (unknown == 1 && (next == nullptr || (!next_is_barrier && !gap.has_records())))) {
      BeginTerm({later, first, gap.first_offset});
    } else if (unknown > 1 || !next_is_barrier || !gap.has_records()) {
      failed_ = true;
    }
  }

  void AddEnd(const LogEnd& end, uint64_t position) {
    if (end.last_index <= committed()) scan_.tail.clear();
    scan_.tail.push_back({end, segment_.file(), position});
  }

  Segment& segment_;
  const ReplicaRecord& record_;
  const std::optional<std::vector<EpochStart>>& earlier_;
  ActiveSegmentScan scan_;
  std::optional<uint64_t> gap_end_;  // while the frame behind the last gap is not known
  WallTime time_;                    // of the last sound frame
  bool failed_ = false;
};

}  // namespace

absl::StatusOr<std::optional<ActiveSegmentScan>> ScanActiveSegment(
    Segment& segment, const ReplicaRecord& record,
    const std::optional<std::vector<EpochStart>>& earlier) {
  if (record.sync_point.file != segment.file() || !segment.CheckHeader().ok())
    return std::optional<ActiveSegmentScan>();
  VARVE_ASSIGN_OR_RETURN(const DirectoryEntry file, segment.context().files.Stat(segment.path()));
  const LogEnd& end = record.scalars.end;
  ActiveSegmentScanner scanner(segment, record, earlier);
  segment.Forget(0);
  VARVE_RETURN_IF_ERROR(ScanAroundDamage(
      {segment, record.group, file.size, end.last_index + 1, end.next_offset, false, {}},
      [&](const Entry& entry, uint64_t position) { scanner.OnEntry(entry, position); },
      [&](const LogGap& gap, uint64_t position) { scanner.OnGap(gap, position); }));
  return scanner.Finish(file.size);
}

}  // namespace varve::storage
