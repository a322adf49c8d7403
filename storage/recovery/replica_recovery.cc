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
#include "storage/lost_entries.h"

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
          JoinPath(groups_directory, GroupDirectoryName(record.group)))) {}

absl::Status ReplicaRecovery::List(bool reads_all) {
  segments_.reserve(record_.segments.size());
  present_.reserve(record_.segments.size());
  for (const SegmentRef& ref : record_.segments) {
    segments_[ref.file] =
        std::make_shared<Segment>(context_, files_->directory, record_.group, ref);
    highest_file_ = std::max(highest_file_, ref.file);
  }
  auto names = context_.files.ListNames(files_->directory);
  directory_missing_ = absl::IsNotFound(names.status());
  if (directory_missing_) return absl::OkStatus();
  VARVE_RETURN_IF_ERROR(names.status());
  for (std::string& text : *names) {
    const auto name = ParseGroupFileName(text);
    if (name) highest_file_ = std::max(highest_file_, name->file);
    if (name && name->kind == GroupFileKind::kSegment) present_.insert(name->file);
    if (!name || !segments_.contains(name->file)) other_names_.push_back(std::move(text));
  }
  std::sort(other_names_.begin(), other_names_.end());
  if (!reads_all && !record_.suspect && files_->suspicion.ok()) FindUnchangedSegments();
  return absl::OkStatus();
}

// No damage in a synced and committed segment affects a vote or the end of the log, so its contents
// can be left to readers and the scrubber. A file that is missing or has another size is not.
void ReplicaRecovery::FindUnchangedSegments() {
  const Index settled = std::min(record_.sync_point.index, record_.scalars.commit_index);
  const std::vector<SegmentRef>& refs = record_.segments;
  unchanged_.reserve(refs.size());
  for (size_t i = 0; i + 1 < refs.size() && refs[i + 1].first_index <= settled; ++i) {
    if (!refs[i].times) continue;
    const auto stat = context_.files.Stat(segments_[refs[i].file]->path());
    if (stat.ok() && stat->size == refs[i].end_position) unchanged_.insert(refs[i].file);
  }
}

absl::Status ReplicaRecovery::Open(FileNumber* next_file) {
  *next_file = std::max(*next_file, highest_file_ + 1);
  if (!directory_missing_) return absl::OkStatus();
  const NameObservation seen{NameSeen::kNoGroupDirectory, NameOwner::kKnown};
  VARVE_CHECK(Decide(seen, trace_).verdict == RecoveryVerdict::kCreate);
  names_unsynced_ = true;
  return context_.files.CreateDirectory(files_->directory);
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
      VARVE_RETURN_IF_ERROR(BeginRedoOf(segment));
      VARVE_ASSIGN_OR_RETURN(const bool reaches, Reaches(segment, truncate->position));
      if (reaches) VARVE_RETURN_IF_ERROR(segment.Truncate(truncate->position));
    }
  }
  return absl::OkStatus();
}

absl::Status ReplicaRecovery::BeginRedoOf(Segment& segment) {
  if (redone_ == &segment) return absl::OkStatus();
  VARVE_RETURN_IF_ERROR(SyncRedone());
  redone_ = &segment;
  unchanged_.erase(segment.file());
  return absl::OkStatus();
}

absl::Status ReplicaRecovery::SyncRedone() {
  return redone_ == nullptr ? absl::OkStatus() : std::exchange(redone_, nullptr)->SyncData();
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
  VARVE_RETURN_IF_ERROR(BeginRedoOf(segment));
  if (row.verdict == RecoveryVerdict::kCreate) {
    present_.insert(step.file);
    VARVE_RETURN_IF_ERROR(segment.Create());
  } else if (row.row == RecoveryRow::kRedoBeginsSegment) {
    VARVE_RETURN_IF_ERROR(segment.WriteHeader());
  }
  VARVE_ASSIGN_OR_RETURN(const bool reaches, Reaches(segment, step.position));
  if (!reaches) return absl::OkStatus();
  for (const Entry& entry : step.entries) report_->bytes_replayed += entry.frame.size();
  if (step.file == record_.sync_point.file) sync_point_redone_ = true;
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

absl::Status ReplicaRecovery::Finish(RecoveryProgress& progress) {
  ReplicaFiles& files = *files_;
  files.scalars = record_.scalars;
  files.configurations = record_.configurations;
  files.last_frame = record_.last_frame;
  files.durable_index = record_.scalars.end.last_index;
  files.written_index = record_.scalars.end.last_index;
  if (record_.suspect) SuspectAgain();
  files.segments.reserve(record_.segments.size());
  for (const SegmentRef& ref : record_.segments) {
    if (ref.times && unchanged_.contains(ref.file)) {
      const auto& segment = segments_[ref.file];
      segment->SealUnread(ref.end_position, *ref.times);
      files.segments.push_back(
          {segment, ref.end_position, ref.end_position, WallTime{}, absl::OkStatus()});
    } else {
      VARVE_RETURN_IF_ERROR(LoadSegment(ref));
      const PlacedSegment& placed = files.segments.back();
      if (placed.damage.ok() && LastIndexOf(ref) < record_.scalars.commit_index)
        placed.segment->Seal(placed.end);
    }
    progress.Advance();
  }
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

Index ReplicaRecovery::LastIndexOf(const SegmentRef& ref) const {
  const auto next =
      std::ranges::upper_bound(record_.segments, ref.first_index, {}, &SegmentRef::first_index);
  return next == record_.segments.end() ? record_.scalars.end.last_index : next->first_index - 1;
}

SegmentPlace ReplicaRecovery::PlaceOf(const SegmentRef& ref) const {
  if (ref.file == record_.segments.back().file) return SegmentPlace::kTail;
  const Index last = LastIndexOf(ref);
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
  const absl::StatusOr<SegmentSeen> observed = Observe(ref, &end, &why);
  if (!observed.ok()) return AddUnreadable(ref, observed.status());
  SegmentSeen segment_seen = *observed;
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
  const Index last = LastIndexOf(ref);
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

// A failed read may pass, so it never makes a replica suspect. If the end of the log depends on the
// segment, the start fails instead. The sync point does not matter: it is as old as the last
// checkpoint, and the redo has written what follows it.
absl::Status ReplicaRecovery::AddUnreadable(const SegmentRef& ref, const absl::Status& why) {
  const Index last = LastIndexOf(ref);
  if (!IsReadFailure(why) || ref.end_position == 0 || last >= record_.scalars.commit_index)
    return why;
  const auto& segment = segments_[ref.file];
  WalkStart bad{kFileHeaderBytes, ref.first_index};
  const auto pass = [&](const EntryHeader& header, uint64_t position) {
    if (header.last_index < last) bad = {position + header.frame_bytes(), header.last_index + 1};
    return true;
  };
  segment->Verify(bad, ref.end_position, pass).IgnoreError();
  files_->segments.push_back(
      {segment, bad.position, bad.position, WallTime{}, why, ref.end_position});
  files_->damaged.push_back({bad.first_index, last, std::string(MessageOf(why))});
  ++report_->damaged;
  report_->notes.push_back(StrCat("group ", record_.group, ", entries ", bad.first_index, " to ",
                                  last, ": ", MessageOf(why)));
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
    if (IsReadFailure(read.status())) break;  // Its next reader tries again.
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
  const bool covered = sync_point_redone_ || point.index >= record_.scalars.end.last_index;
  for (const PlacedSegment& placed : files_->segments) {
    const FileNumber file = placed.segment->file();
    if (file == point.file && !covered && present_.contains(file))
      VARVE_RETURN_IF_ERROR(placed.segment->Touch());
    VARVE_RETURN_IF_ERROR(placed.segment->SyncData());
  }
  return absl::OkStatus();
}

}  // namespace varve::storage
