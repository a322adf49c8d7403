// ReplicaRecovery: what the last entries of a log say, which is needed to go on writing.
#include <algorithm>
#include <utility>

#include "common/base/check.h"
#include "common/base/error.h"
#include "common/log/meta_entry.h"
#include "storage/lost_entries.h"
#include "storage/recovery/replica_recovery.h"

namespace varve::storage {
namespace {

EpochStart EpochBegunBy(const EntryHeader& header) {
  return {header.term, header.first_index, header.base_offset};
}

// Where the first term beyond `known` begins. Damage within a term hides nothing, for terms only
// grow. A damaged header just before a later term is DATA_LOSS in the active segment, whose terms
// count in elections. In a closed one it is taken for the barrier that begins a term, unless that
// follows: its terms are only compared with those of entries.
absl::StatusOr<std::optional<EpochStart>> NextEpoch(const PlacedSegment& placed, bool active,
                                                    Term known, Segment::TermsRead* read) {
  Segment& segment = *placed.segment;
  std::optional<EntryHeader> later;
  Index behind_known;
  const auto visit = [&](const EntryHeader& header, uint64_t) {
    if (header.term > known) later = header;
    if (!later) behind_known = header.last_index + 1;
    return !later;
  };
  VARVE_RETURN_IF_ERROR(
      segment.WalkHeaders(segment.BeforeTermBeyond(known, placed.end, read), placed.end, visit));
  if (!later) return std::nullopt;
  EpochStart found = EpochBegunBy(*later);
  if (found.index == behind_known) return found;
  if (active)
    return MakeError(Reason::DATA_LOSS, "segment \"", segment.path(), "\": the header of entry ",
                     found.index - 1, " is damaged, and nothing else says where term ", known,
                     " ends");
  if (later->kind != EntryKind::kBarrier) found.index = found.index - 1;
  return found;
}

}  // namespace

// What the last entries say is needed to go on writing. Reading them once more may find damage that
// the load did not.
absl::Status ReplicaRecovery::LoadTail() {
  absl::Status status = ReadTail();
  VARVE_ASSIGN_OR_RETURN(const bool passed, PassDamage(status));
  if (passed) status = ReadTail();
  if (!status.ok() && ReasonOf(status) != Reason::DATA_LOSS) return status;
  if (!status.ok() && files_->suspicion.ok()) {
    const RecoveryRowInfo& row =
        Decide(SegmentObservation{SegmentSeen::kMismatch, SegmentPlace::kTail}, trace_);
    VARVE_CHECK(row.verdict == RecoveryVerdict::kSuspect);
    Suspect(MessageOf(RefusalOf(row, MessageOf(status))));
  }
  if (!status.ok()) VARVE_RETURN_IF_ERROR(EndActiveAtDamage());
  if (!files_->suspicion.ok()) StandInForEnds();
  return absl::OkStatus();
}

absl::Status ReplicaRecovery::ReadTail() {
  VARVE_RETURN_IF_ERROR(LoadEpochs());
  DropEpochsBefore(files_->scalars.start.index, &files_->epochs);
  if (scan_) {
    files_->tail = scan_->tail;
    files_->pending_trims = scan_->pending_trims;
    return absl::OkStatus();
  }
  VARVE_RETURN_IF_ERROR(LoadEnds());
  return LoadPendingTrims();
}

absl::StatusOr<bool> ReplicaRecovery::PassDamage(const absl::Status& why) {
  if (!ShowsDamage(why) || scan_ || !files_->suspicion.ok() || record_.segments.empty())
    return false;
  std::optional<std::vector<EpochStart>> earlier;
  if (const size_t closed = record_.segments.size() - 1; closed == 0) {
    earlier.emplace();
  } else if (closed <= files_->segments.size() && files_->segments[closed - 1].damage.ok()) {
    auto epochs = EpochsIn(&files_->segments[closed - 1], record_.scalars.end.last_term);
    if (epochs.ok()) earlier = *std::move(epochs);
  }
  VARVE_ASSIGN_OR_RETURN(
      scan_, ScanActiveSegment(*segments_[record_.segments.back().file], record_, earlier));
  if (!scan_) return false;
  ++report_->damaged;
  for (const LogGap& gap : scan_->gaps) {
    files_->damaged.push_back({gap.first_index, gap.next_index - 1, std::string(MessageOf(why))});
    report_->notes.push_back(StrCat("group ", record_.group, ", entries ", gap.first_index, " to ",
                                    gap.next_index - 1, ": ", MessageOf(why)));
  }
  return true;
}

// As if its load had found it: who accepts the loss then goes on from what verifies.
absl::Status ReplicaRecovery::EndActiveAtDamage() {
  if (files_->segments.empty() || !files_->segments.back().damage.ok()) return absl::OkStatus();
  const PlacedSegment& active = files_->segments.back();
  absl::Status verified =
      active.segment->Walk({kFileHeaderBytes, active.segment->first_index()}, active.end, true,
                           [](const EntryHeader&, uint64_t) { return true; });
  if (ReasonOf(verified) != Reason::DATA_LOSS) return verified;
  files_->segments.pop_back();
  return AddDamaged(record_.segments.back(), verified);
}

// A suspect replica truncates nothing, but whoever opens its log wants the ends of the committed
// entries and of the log, and the term of the latter. Readers see no more than what is known to be
// committed.
void ReplicaRecovery::StandInForEnds() {
  ReplicaFiles& files = *files_;
  const LogEnd& end = files.scalars.end;
  const Index committed = files.scalars.commit_index;
  if (!files.tail.empty() && files.tail.back().end == end &&
      files.tail.front().end.last_index <= committed)
    return;
  if (end.last_index >= files.scalars.start.index &&
      (files.epochs.empty() || files.epochs.back().term < end.last_term))
    files.epochs.push_back({end.last_term, end.last_index, end.next_offset});
  LogEnd known{committed, end.last_term, files.scalars.start.offset, end.append_time};
  if (!files.segments.empty()) known.next_offset = files.segments.back().segment->base_offset();
  for (const EntryEnd& found : files.tail)
    if (found.end.last_index <= committed) known.next_offset = found.end.next_offset;
  known.next_offset = std::min(known.next_offset, end.next_offset);
  files.tail.clear();
  if (committed < end.last_index) files.tail.push_back({known, FileNumber{}, 0});
  files.tail.push_back({end, FileNumber{}, 0});
}

// The newest segment start knows the terms before it, but for those that lie below the start of its
// leader's log: compaction may have left that one nothing of them.
absl::Status ReplicaRecovery::LoadEpochs() {
  ReplicaFiles& files = *files_;
  if (files.segments.empty()) return absl::OkStatus();
  if (scan_) {
    files.epochs = scan_->epochs;
  } else {
    VARVE_ASSIGN_OR_RETURN(files.epochs,
                           EpochsIn(&files.segments.back(), files.scalars.end.last_term));
  }
  for (size_t i = files.segments.size() - 1; i > 0; --i) {
    const EpochStart known = files.epochs.front();
    if (known.index <= files.scalars.start.index) break;
    if (files.segments[i - 1].segment->first_index() >= known.index) continue;
    // A damaged segment keeps its terms to itself.
    auto earlier = EpochsIn(&files.segments[i - 1], known.term);
    if (!earlier.ok()) return ShowsDamage(earlier.status()) ? absl::OkStatus() : earlier.status();
    std::erase_if(*earlier, [&](const EpochStart& epoch) { return epoch.index >= known.index; });
    files.epochs.insert(files.epochs.begin(), earlier->begin(), earlier->end());
  }
  return absl::OkStatus();
}

// As far as its first entry knows them, and then up to `last`, where frame headers change.
absl::StatusOr<std::vector<EpochStart>> ReplicaRecovery::EpochsIn(PlacedSegment* placed,
                                                                  Term last) {
  Segment& segment = *placed->segment;
  const WalkStart first{kFileHeaderBytes, segment.first_index()};
  VARVE_ASSIGN_OR_RETURN(const std::vector<Entry> start,
                         segment.Read(first, placed->end, segment.first_index(),
                                      segment.first_index(), std::nullopt, 1));
  if (start.size() != 1 || !IsSegmentStart(start[0].payload()) ||
      start[0].header.kind != EntryKind::kMeta)
    return MakeError(Reason::DATA_LOSS, "segment \"", segment.path(),
                     "\" does not begin with a segment start");
  VARVE_ASSIGN_OR_RETURN(const MetaBody body, DecodeMeta(start[0].payload()));
  std::vector<EpochStart> epochs = std::get<SegmentStart>(body).epochs;
  placed->begin_time = start[0].header.append_time;
  if (epochs.empty() || epochs.back().term < start[0].header.term)
    epochs.push_back(EpochBegunBy(start[0].header));
  Segment::TermsRead read;
  while (epochs.back().term < last) {
    VARVE_ASSIGN_OR_RETURN(const auto next, NextEpoch(*placed, placed == &files_->segments.back(),
                                                      epochs.back().term, &read));
    if (!next) break;  // only where the last entry is not in its file
    epochs.push_back(*next);
  }
  return epochs;
}

// Ends of the entries that a truncation may uncover. Where the last committed one is damaged,
// nobody could go on from there.
absl::Status ReplicaRecovery::LoadEnds() {
  ReplicaFiles& files = *files_;
  const Index first = files.scalars.commit_index;
  Index due = std::max(first, files.scalars.start.index);  // from here on none may be missing
  for (size_t i = 0; i < files.segments.size(); ++i) {
    const PlacedSegment& placed = files.segments[i];
    if (i + 1 < files.segments.size() && files.segments[i + 1].segment->first_index() <= first)
      continue;
    VARVE_RETURN_IF_ERROR(placed.segment->WalkHeaders(
        placed.segment->Before(first), placed.end,
        [&](const EntryHeader& header, uint64_t position) {
          if (header.first_index > due) return false;
          due = std::max(due, header.last_index + 1);
          files.tail.push_back(
              {{header.last_index, header.term, header.next_offset(), header.append_time},
               placed.segment->file(),
               position + header.frame_bytes()});
          DropCommittedEnds(&files);
          return true;
        }));
  }
  const bool begins = files.tail.empty() || files.tail.front().end.last_index <= first;
  if (begins && due > files.scalars.end.last_index) return absl::OkStatus();
  return MakeError(Reason::DATA_LOSS, "entry ", begins ? due : first,
                   " cannot be read, and what follows entry ", first,
                   ", the last one that is known to be committed, may have to be truncated");
}

// Trims up to the recorded commit index are in the log start; those beyond it wait for their
// commit.
absl::Status ReplicaRecovery::LoadPendingTrims() {
  ReplicaFiles& files = *files_;
  const Index first = files.scalars.commit_index + 1;
  std::vector<std::pair<const PlacedSegment*, Index>> metas;
  for (size_t i = 0; i < files.segments.size(); ++i) {
    const PlacedSegment& placed = files.segments[i];
    if (i + 1 < files.segments.size() && files.segments[i + 1].segment->first_index() <= first)
      continue;
    if (files.scalars.end.last_index < first) break;
    VARVE_RETURN_IF_ERROR(placed.segment->Walk(
        placed.segment->Before(first), placed.end, false, [&](const EntryHeader& header, uint64_t) {
          if (header.kind == EntryKind::kMeta && header.first_index >= first)
            metas.emplace_back(&placed, header.first_index);
          return true;
        }));
  }
  for (const auto& [placed, index] : metas) {
    VARVE_ASSIGN_OR_RETURN(const std::vector<Entry> found,
                           placed->segment->Read(placed->segment->Before(index), placed->end, index,
                                                 index, std::nullopt, 1));
    if (found.size() != 1) continue;
    if (const auto log_start = TrimOf(found[0].payload()))
      files.pending_trims.push_back({index, std::min(*log_start, found[0].header.base_offset)});
  }
  return absl::OkStatus();
}

}  // namespace varve::storage
