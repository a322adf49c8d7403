#include "storage/recovery/replica_recovery.h"

#include <algorithm>
#include <utility>

#include "common/base/check.h"
#include "common/base/error.h"
#include "common/log/meta_entry.h"
#include "storage/defect.h"
#include "storage/format/file_header.h"
#include "storage/format/segment_names.h"
#include "storage/log/state_files.h"

namespace varve::storage {
namespace {

std::string Missing(const Segment& segment) {
  return StrCat("segment \"", segment.path(),
                "\" is missing; the journal lists it, and its bytes are no longer in the journal");
}

}  // namespace

ReplicaRecovery::ReplicaRecovery(const SegmentContext& context, const ReplicaRecord& record,
                                 const std::string& groups_directory, RecoveryReport* report,
                                 RecoveryTrace* trace)
    : context_(context),
      record_(record),
      report_(report),
      trace_(trace),
      files_(std::make_shared<ReplicaFiles>(
          record.group, record.replica_epoch,
          JoinPath(groups_directory, GroupDirectoryName(record.group)))) {
  for (const SegmentRef& ref : record.segments)
    segments_[ref.file] = std::make_shared<Segment>(context_, files_->directory, record.group, ref);
}

absl::Status ReplicaRecovery::Open(FileNumber* next_file) {
  const auto raise = [next_file](FileNumber file) { *next_file = std::max(*next_file, file + 1); };
  for (const auto& [file, segment] : segments_) raise(file);
  auto listed = context_.files.List(files_->directory);
  if (absl::IsNotFound(listed.status())) {
    const NameObservation seen{NameSeen::kNoGroupDirectory, NameOwner::kKnown};
    VARVE_CHECK(Decide(seen, trace_).verdict == RecoveryVerdict::kCreate);
    names_unsynced_ = true;
    return context_.files.CreateDirectory(files_->directory);
  }
  VARVE_RETURN_IF_ERROR(listed.status());
  for (const DirectoryEntry& entry : *listed) {
    const auto name = ParseGroupFileName(entry.name);
    if (!name) continue;
    raise(name->file);
    if (name->kind == GroupFileKind::kSegment) present_.insert(name->file);
  }
  return absl::OkStatus();
}

// --- Redo
// -----------------------------------------------------------------------------------------

absl::Status ReplicaRecovery::Redo(const JournalFrame& frame,
                                   const std::map<FileNumber, FrameSequence>& referenced) {
  const auto judge = [&](StepSeen step, FileNumber file) -> const RecoveryRowInfo& {
    const auto last = referenced.find(file);
    return JudgeRedo(step, file, last != referenced.end() && frame.sequence <= last->second);
  };
  ++report_->frames_replayed;
  names_unsynced_ = true;
  for (const JournalStep& step : frame.steps) {
    if (const auto* append = std::get_if<AppendStep>(&step)) {
      const bool first = append->position == kFileHeaderBytes;
      const RecoveryRowInfo& row =
          judge(first ? StepSeen::kAppendAtStart : StepSeen::kAppend, append->file);
      VARVE_RETURN_IF_ERROR(RedoAppend(*append, row));
    } else if (const auto* truncate = std::get_if<TruncateStep>(&step)) {
      const RecoveryRowInfo& row = judge(StepSeen::kTruncate, truncate->file);
      if (row.verdict != RecoveryVerdict::kRedo) continue;
      Segment& segment = *segments_[truncate->file];
      VARVE_ASSIGN_OR_RETURN(const bool reaches, Reaches(segment, truncate->position));
      if (reaches) VARVE_RETURN_IF_ERROR(segment.Truncate(truncate->position));
    }
  }
  return absl::OkStatus();
}

const RecoveryRowInfo& ReplicaRecovery::JudgeRedo(StepSeen step, FileNumber file, bool referenced) {
  SetSeen set = segments_.contains(file) ? SetSeen::kInSet : SetSeen::kLeftSet;
  if (set == SetSeen::kInSet && referenced && !Planted(Defect::kRedoBeforeReference))
    set = SetSeen::kReferenced;
  const RedoObservation seen{ReplicaSeen::kPresent, step, set,
                             present_.contains(file) ? FileSeen::kPresent : FileSeen::kMissing};
  return Decide(seen, trace_);
}

absl::Status ReplicaRecovery::RedoAppend(const AppendStep& step, const RecoveryRowInfo& row) {
  if (row.verdict == RecoveryVerdict::kIgnore) return absl::OkStatus();
  Segment& segment = *segments_.at(step.file);
  if (row.verdict == RecoveryVerdict::kCreate) {
    present_.insert(step.file);
    VARVE_RETURN_IF_ERROR(segment.Create());
  } else if (row.row == RecoveryRow::kRedoBeginsSegment) {
    VARVE_RETURN_IF_ERROR(segment.WriteHeader());
  }
  VARVE_ASSIGN_OR_RETURN(const bool reaches, Reaches(segment, step.position));
  if (!reaches) return absl::OkStatus();
  for (const Entry& entry : step.entries) report_->bytes_replayed += entry.frame.size();
  return segment.Write(step.position, step.entries);
}

// What lies before a step was synced, or redone before it. Where it is missing, either a truncation
// that follows had been done already, or it was lost: then the file stays short, so that whoever
// judges it, now or after another crash, does not take a hole for an entry.
absl::StatusOr<bool> ReplicaRecovery::Reaches(const Segment& segment, uint64_t position) const {
  VARVE_ASSIGN_OR_RETURN(const std::shared_ptr<File> file, context_.pool->Get(segment.path()));
  VARVE_ASSIGN_OR_RETURN(const uint64_t size, file->Size());
  return size >= position;
}

// --- Segments
// -------------------------------------------------------------------------------------

absl::Status ReplicaRecovery::Finish() {
  ReplicaFiles& files = *files_;
  files.scalars = record_.scalars;
  files.configurations = record_.configurations;
  files.last_frame = record_.last_frame;
  files.durable_index = record_.scalars.end.last_index;
  files.written_index = record_.scalars.end.last_index;
  if (record_.suspect) SuspectAgain();
  for (const SegmentRef& ref : record_.segments) VARVE_RETURN_IF_ERROR(LoadSegment(ref));
  VARVE_RETURN_IF_ERROR(LoadTail());
  VARVE_RETURN_IF_ERROR(Sync());
  if (!files.segments.empty())
    files.written = {record_.last_frame,
                     {record_.segments.back().file, files.segments.back().end,
                      record_.scalars.end.last_index, record_.scalars.end.next_offset},
                     0,
                     record_.scalars.reference_limit};
  files.synced = files.written.point;
  return absl::OkStatus();
}

SegmentPlace ReplicaRecovery::PlaceOf(const SegmentRef& ref) const {
  if (ref.file == record_.segments.back().file) return SegmentPlace::kTail;
  const auto next =
      std::find_if(record_.segments.begin(), record_.segments.end(),
                   [&](const SegmentRef& other) { return other.first_index > ref.first_index; });
  const Index last = next->first_index - 1;
  return last <= std::min(record_.sync_point.index, record_.scalars.commit_index)
             ? SegmentPlace::kSynced
             : SegmentPlace::kTail;
}

// What is found of a segment, and in `why` what is wrong with it. Loads it, if it is whole: then
// `end` is where it ends. An error is one of the disk.
absl::StatusOr<SegmentSeen> ReplicaRecovery::Observe(const SegmentRef& ref, uint64_t* end,
                                                     absl::Status* why) {
  const auto& segment = segments_[ref.file];
  if (!present_.contains(ref.file)) {
    *why = MakeError(Reason::DATA_LOSS, Missing(*segment));
    return SegmentSeen::kMissing;
  }
  *end = ref.end_position;
  if (*end != 0) {
    *why = segment->Load(*end, trace_);
  } else if (const auto found = segment->LoadUpTo(record_.scalars.end, trace_); found.ok()) {
    *end = *found;
  } else {
    VARVE_ASSIGN_OR_RETURN(const bool passed, PassDamage(found.status()));
    *why = passed ? absl::OkStatus() : found.status();
    if (passed) *end = scan_->tail.back().position;
  }
  VARVE_ASSIGN_OR_RETURN(const DirectoryEntry stat, context_.files.Stat(segment->path()));
  switch (ReasonOf(*why)) {
    case Reason::OK:
      if (stat.size <= *end) return SegmentSeen::kWhole;
      if (ref.end_position != 0) return SegmentSeen::kLonger;
      return LookBehind(*segment, *end, why);
    case Reason::NEWER_FORMAT:
      return SegmentSeen::kNewerFormat;
    case Reason::FOREIGN_DIRECTORY:
      return SegmentSeen::kForeign;
    case Reason::DATA_LOSS: {
      const SyncPoint& point = record_.sync_point;
      const uint64_t vouched = point.file == ref.file ? point.position : *end;
      return stat.size < vouched ? SegmentSeen::kShorter : SegmentSeen::kMismatch;
    }
    default:
      return *why;
  }
}

// The active segment is longer than the journal says.
absl::StatusOr<SegmentSeen> ReplicaRecovery::LookBehind(Segment& segment, uint64_t end,
                                                        absl::Status* why) const {
  VARVE_ASSIGN_OR_RETURN(const SegmentRest rest, segment.RestBehind(end, record_.scalars.end));
  if (!rest.continues) return SegmentSeen::kLonger;
  if (rest.last_index <= record_.scalars.reference_limit) return SegmentSeen::kAhead;
  *why = MakeError(Reason::DATA_LOSS, "the journal ends, for group ", record_.group,
                   ", with index ", record_.scalars.end.last_index, ", and segment \"",
                   segment.path(), "\" continues after that entry at position ", end);
  return SegmentSeen::kContinued;
}

absl::Status ReplicaRecovery::LoadSegment(const SegmentRef& ref) {
  uint64_t end = 0;
  absl::Status why;
  VARVE_ASSIGN_OR_RETURN(SegmentSeen segment_seen, Observe(ref, &end, &why));
  if (segment_seen == SegmentSeen::kAhead) {
    entries_ahead_ = true;
    segment_seen = SegmentSeen::kWhole;  // up to the log end; JudgeEntriesAhead does the rest
  }
  const RecoveryRowInfo& row =
      Decide(SegmentObservation{segment_seen, PlaceOf(ref), grade()}, trace_);
  const auto& segment = segments_[ref.file];
  switch (row.verdict) {
    case RecoveryVerdict::kRefuse:
      return RefusalOf(row, MessageOf(why));
    case RecoveryVerdict::kDamaged:
      ++report_->damaged;
      VARVE_RETURN_IF_ERROR(AddDamaged(ref, RefusalOf(row, MessageOf(why))));
      if (segment_seen == SegmentSeen::kMismatch || segment_seen == SegmentSeen::kShorter)
        files_->segments.back().end_before_damage = ref.end_position;
      return absl::OkStatus();
    case RecoveryVerdict::kSuspect:
      why = RefusalOf(row, MessageOf(why));
      Suspect(MessageOf(why));
      if (segment_seen == SegmentSeen::kContinued) {
        beyond_journal_ = MessageOf(why);
        break;
      }
      VARVE_RETURN_IF_ERROR(AddDamaged(ref, why));
      if (segment_seen == SegmentSeen::kMismatch || segment_seen == SegmentSeen::kShorter) {
        VARVE_ASSIGN_OR_RETURN(const DirectoryEntry stat, context_.files.Stat(segment->path()));
        // A file that is whole by itself may be an old version, so none of its frames is shown.
        PlacedSegment& placed = files_->segments.back();
        const auto first = segment->Read({kFileHeaderBytes, ref.first_index}, stat.size,
                                         ref.first_index, ref.first_index, std::nullopt, 1);
        const bool outdated =
            placed.end == kFileHeaderBytes && first.ok() && segment->CheckHeader().ok();
        if (!outdated) placed.end_before_damage = stat.size;
      }
      return absl::OkStatus();
    case RecoveryVerdict::kCut:
      VARVE_RETURN_IF_ERROR(Cut(*segment, end));
      break;
    default:
      break;
  }
  // A hint, which a full disk need not take.
  absl::Status saved = segment->SaveIndex(segment->TakeUnsavedRows(end));
  if (!saved.ok() && ReasonOf(saved) != Reason::NO_SPACE) return saved;
  files_->segments.push_back({segment, end, end, WallTime{}, absl::OkStatus()});
  return absl::OkStatus();
}

absl::Status ReplicaRecovery::JudgeEntriesAhead() {
  if (!entries_ahead_) return absl::OkStatus();
  const SegmentObservation seen{SegmentSeen::kAhead, SegmentPlace::kTail, grade()};
  if (Decide(seen, trace_).verdict != RecoveryVerdict::kCut) return absl::OkStatus();
  const PlacedSegment& active = files_->segments.back();
  VARVE_RETURN_IF_ERROR(Cut(*active.segment, active.end));
  return active.segment->SyncData();
}

absl::Status ReplicaRecovery::Cut(Segment& segment, uint64_t end) {
  VARVE_ASSIGN_OR_RETURN(const std::shared_ptr<File> file, context_.pool->Get(segment.path()));
  VARVE_ASSIGN_OR_RETURN(const uint64_t size, file->Size());
  VARVE_RETURN_IF_ERROR(file->Truncate(end));
  VARVE_RETURN_IF_ERROR(segment.Touch());
  report_->notes.push_back(StrCat("cut ", size - end, " bytes after the end of ", segment.path()));
  return absl::OkStatus();
}

// The segment stays in the log, to be read as far as it verifies. Nothing of its file is changed.
absl::Status ReplicaRecovery::AddDamaged(const SegmentRef& ref, const absl::Status& why) {
  const auto& segment = segments_[ref.file];
  const auto next =
      std::find_if(record_.segments.begin(), record_.segments.end(),
                   [&](const SegmentRef& other) { return other.first_index > ref.first_index; });
  const Index last =
      next == record_.segments.end() ? record_.scalars.end.last_index : next->first_index - 1;
  SegmentPrefix whole{kFileHeaderBytes, ref.first_index - 1};
  if (present_.contains(ref.file)) {
    VARVE_ASSIGN_OR_RETURN(whole, segment->VerifiedPrefix(last));
  }
  const absl::Status damage = present_.contains(ref.file) ? why : WithFact(why, Fact::kFileMissing);
  files_->segments.push_back({segment, whole.end, whole.end, WallTime{}, damage});
  files_->damaged.push_back({whole.last_index + 1, last, std::string(MessageOf(why))});
  report_->notes.push_back(StrCat("group ", record_.group, ", entries ", whole.last_index + 1,
                                  " to ", last, ": ", MessageOf(why)));
  return absl::OkStatus();
}

// The first reason stays, whatever is found besides.
void ReplicaRecovery::SuspectAgain() {
  if (!files_->suspicion.ok()) return;
  constexpr std::string_view kBefore = "it was suspect when the directory was opened before";
  if (record_.suspect_why.empty()) return Suspect(kBefore);
  Suspect(StrCat(kBefore, ": ", record_.suspect_why));
  suspect_why_ = record_.suspect_why;
}

void ReplicaRecovery::Suspect(std::string_view why) {
  if (!files_->suspicion.ok()) return;
  files_->suspicion = SuspicionOf(record_.group, why);
  suspect_why_ = why;
  ++report_->suspect;
  report_->notes.emplace_back(MessageOf(files_->suspicion));
}

// --- Saved states
// ---------------------------------------------------------------------------------

bool ReplicaRecovery::TakeState(const SavedState& state) {
  if (TermAt(*files_, state.index) != state.term) return false;
  AddState(state, &files_->states);
  return true;
}

// Older ones are verified when they are needed. A suspect replica keeps its files, and folds
// nothing.
absl::Status ReplicaRecovery::JudgeStates() {
  auto& states = files_->states;
  while (!states.empty() && files_->suspicion.ok()) {
    const std::string path = JoinPath(files_->directory, StateFileName(states.back()));
    const auto read = ReadStateFile(context_.files, context_.identity, path, files_->group,
                                    states.back(), nullptr);
    StateObservation seen;
    switch (ReasonOf(read.status())) {
      case Reason::OK:
        if (!read.ok()) return read.status();
        break;
      case Reason::DATA_LOSS:
        seen.state = StateSeen::kDamaged;
        break;
      case Reason::FOREIGN_DIRECTORY:
        seen.state = StateSeen::kForeign;
        break;
      case Reason::NEWER_FORMAT:
        seen.state = StateSeen::kNewerFormat;
        break;
      default:
        return read.status();
    }
    const RecoveryVerdict verdict = Decide(seen, trace_).verdict;
    if (verdict == RecoveryVerdict::kUse) break;
    states.pop_back();
    report_->notes.push_back(StrCat("group ", files_->group, ": ", MessageOf(read.status()),
                                    "; an older snapshot is used"));
    if (verdict != RecoveryVerdict::kRemove) continue;
    VARVE_RETURN_IF_ERROR(context_.files.RemoveFile(path));
    names_unsynced_ = true;
  }
  return absl::OkStatus();
}

// All that was redone is synced before the journal that holds it may go. What was not redone was
// synced before the crash; the segment of the sync point is synced again all the same, unless that
// point covers the log. The directory is synced when its files were judged.
absl::Status ReplicaRecovery::Sync() {
  const SyncPoint& point = record_.sync_point;
  const bool covered = point.index >= record_.scalars.end.last_index;
  for (const PlacedSegment& placed : files_->segments) {
    const FileNumber file = placed.segment->file();
    if (file == point.file && !covered && present_.contains(file))
      VARVE_RETURN_IF_ERROR(placed.segment->Touch());
    VARVE_RETURN_IF_ERROR(placed.segment->SyncData());
  }
  return absl::OkStatus();
}

}  // namespace varve::storage
