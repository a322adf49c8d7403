#include "storage/recovery/recovery.h"

#include <algorithm>
#include <map>
#include <memory>
#include <span>
#include <utility>

#include "common/base/error.h"
#include "storage/format/segment_names.h"
#include "storage/recovery/replica_recovery.h"

namespace varve::storage {
namespace {

constexpr size_t kReplicasRecoveredAtOnce = 8;

// Reads the journal, redoes its frames, and clears away what nothing lists: observes, and does what
// the tables say.
class Recovery {
 public:
  Recovery(const SegmentContext& context, const DirectoryPaths& paths, RecoveryOptions options)
      : context_(context), paths_(paths), options_(std::move(options)), trace_(options_.trace) {}

  absl::StatusOr<Recovered> Run();

 private:
  absl::Status OpenReplicas();
  ReplicaRecovery& AddReplica(const ReplicaRecord& record);
  absl::Status InParallel(std::span<ReplicaRecovery* const> replicas,
                          absl::FunctionRef<absl::Status(ReplicaRecovery&)> step) const;
  absl::Status Replay();
  absl::Status FinishReplicas();
  absl::Status LoseEnd();
  absl::Status AddLostCreations();
  absl::Status Redo(const JournalFrame& frame);
  ReplicaRecord RecordOf(const ReplicaRecovery& replica) const;
  absl::Status TrashStrays();
  absl::Status JudgeGroupDirectory(const DirectoryEntry& entry);
  absl::Status JudgeFile(ReplicaRecovery& replica, const std::string& directory,
                         const DirectoryEntry& group, const std::string& file, bool* gone);
  absl::Status MoveToTrash(const std::string& path, const std::string& name);

  const SegmentContext& context_;
  const DirectoryPaths& paths_;
  RecoveryOptions options_;
  RecoveryTrace* const trace_;
  JournalContents journal_;
  std::map<GroupId, std::unique_ptr<ReplicaRecovery>> replicas_;
  Recovered out_;
};

absl::StatusOr<Recovered> Recovery::Run() {
  VARVE_ASSIGN_OR_RETURN(journal_,
                         ReadJournal(context_.files, paths_.journal, context_.identity, trace_));
  VARVE_RETURN_IF_ERROR(SyncJournal(context_.files, paths_.journal, journal_));
  out_.report.notes = journal_.notes;
  out_.checkpoint = journal_.checkpoint;
  VARVE_RETURN_IF_ERROR(OpenReplicas());
  VARVE_RETURN_IF_ERROR(Replay());
  VARVE_RETURN_IF_ERROR(FinishReplicas());
  if (!journal_.end_lost.empty()) VARVE_RETURN_IF_ERROR(LoseEnd());
  for (auto& [group, replica] : replicas_) VARVE_RETURN_IF_ERROR(replica->JudgeEntriesAhead());
  VARVE_RETURN_IF_ERROR(TrashStrays());
  VARVE_RETURN_IF_ERROR(context_.files.SyncDirectory(paths_.groups));
  out_.checkpoint.replicas = {};
  for (auto& [group, replica] : replicas_) {
    out_.checkpoint.replicas.Put(RecordOf(*replica));
    out_.replicas.emplace(group, replica->files());
    // What the journal lost makes records suspect while it is read: those of its checkpoint count.
    const ReplicaRecord* known = journal_.checkpoint.replicas.Find(group);
    if (replica->grade() == ReplicaGrade::kSuspect && (known == nullptr || !known->suspect))
      out_.newly_suspect.insert(group);
  }
  out_.checkpoint.peers = journal_.peers;
  // Beyond what was lost, if the end is: no sequence is used twice.
  out_.checkpoint.last_commit = std::max(journal_.last_commit, journal_.durable_through);
  out_.checkpoint.durable_through = out_.checkpoint.last_commit;
  out_.mark = {context_.identity.node, context_.identity.directory, out_.checkpoint.process_epoch,
               out_.checkpoint.incarnation, journal_.last_commit};
  // Beyond the epochs of lives that were lost: peers then hold nothing higher of this node.
  out_.checkpoint.process_epoch =
      std::max(out_.checkpoint.process_epoch, out_.checkpoint.settled_epoch) + 1;
  out_.report.replicas = replicas_.size();
  return std::move(out_);
}

absl::Status Recovery::InParallel(std::span<ReplicaRecovery* const> replicas,
                                  absl::FunctionRef<absl::Status(ReplicaRecovery&)> step) const {
  std::vector<absl::Status> results(replicas.size());
  options_.pool->ForEach(replicas.size(), kReplicasRecoveredAtOnce,
                         [&](size_t i) { results[i] = step(*replicas[i]); });
  for (const absl::Status& result : results) VARVE_RETURN_IF_ERROR(result);
  return absl::OkStatus();
}

absl::Status Recovery::OpenReplicas() {
  std::vector<ReplicaRecovery*> all;
  size_t closed = 0;
  for (const auto& [group, record] : journal_.replicas.records()) {
    all.push_back(&AddReplica(record));
    if (!record.segments.empty()) closed += record.segments.size() - 1;
  }
  const bool reads_all = closed <= options_.most_segments_read;
  options_.progress.BeginPhase("it lists the files of its replicas", all.size());
  for (std::span<ReplicaRecovery* const> rest = all; !rest.empty();) {
    const auto some = rest.first(std::min(rest.size(), 4 * kReplicasRecoveredAtOnce));
    VARVE_RETURN_IF_ERROR(
        InParallel(some, [&](ReplicaRecovery& one) { return one.List(reads_all); }));
    options_.progress.Advance(some.size());
    rest = rest.subspan(some.size());
  }
  for (ReplicaRecovery* replica : all)
    VARVE_RETURN_IF_ERROR(replica->Open(&out_.checkpoint.next_file));
  return absl::OkStatus();
}

ReplicaRecovery& Recovery::AddReplica(const ReplicaRecord& record) {
  auto& replica = replicas_[record.group];
  replica =
      std::make_unique<ReplicaRecovery>(context_, record, paths_.groups, &out_.report, trace_);
  if (const auto lost = journal_.lost_frames.find(record.group); lost != journal_.lost_frames.end())
    replica->Suspect(lost->second);
  return *replica;
}

// A written file must stay open until its sync, and each replica has one such file. So a pass over
// the journal serves only as many replicas as may have one. The frames of all replicas are
// interleaved, so a single pass that synced files to make room would need a sync for each frame.
absl::Status Recovery::Replay() {
  options_.progress.BeginPhase("it replays the frames of its journal", std::nullopt);
  std::map<GroupId, size_t> pass_of;
  const size_t per_pass = std::max<size_t>(options_.max_unsynced_files, 1);
  for (size_t pass = 0; pass == 0 || pass * per_pass < pass_of.size(); ++pass) {
    const auto redo = [&](const JournalFrame& frame) {
      if (pass_of.try_emplace(frame.group, pass_of.size() / per_pass).first->second != pass)
        return absl::OkStatus();
      options_.progress.Advance();
      return Redo(frame);
    };
    VARVE_RETURN_IF_ERROR(ReplayJournal(context_.files, paths_.journal, journal_, redo, trace_));
    std::vector<ReplicaRecovery*> redone;
    for (const auto& [group, its_pass] : pass_of)
      if (its_pass == pass && replicas_.contains(group))
        redone.push_back(replicas_.at(group).get());
    VARVE_RETURN_IF_ERROR(
        InParallel(redone, [](ReplicaRecovery& one) { return one.SyncRedone(); }));
  }
  return absl::OkStatus();
}

absl::Status Recovery::FinishReplicas() {
  size_t segments = 0;
  for (const auto& [group, replica] : replicas_) segments += replica->record().segments.size();
  options_.progress.BeginPhase("it checks its segments", segments);
  for (auto& [group, replica] : replicas_) {
    VARVE_RETURN_IF_ERROR(replica->Finish(options_.progress));
    if (journal_.end_lost.empty()) journal_.end_lost = replica->beyond_journal();
  }
  return absl::OkStatus();
}

// Durable commits are missing at the journal's end, and nothing says whose.
absl::Status Recovery::LoseEnd() {
  for (auto& [group, replica] : replicas_) replica->Suspect(journal_.end_lost);
  return AddLostCreations();
}

// Groups that the journal knows nothing of, and did not remove.
absl::Status Recovery::AddLostCreations() {
  VARVE_ASSIGN_OR_RETURN(const auto groups, context_.files.List(paths_.groups));
  for (const DirectoryEntry& entry : groups) {
    const auto group = ParseGroupDirectoryName(entry.name);
    if (!group || replicas_.contains(*group) || journal_.removed.contains(*group)) continue;
    const NameObservation seen{NameSeen::kGroupDirectory, NameOwner::kUnknown,
                               ReplicaGrade::kSuspect};
    const RecoveryRowInfo& row = Decide(seen, trace_);
    ReplicaRecord record;
    record.group = *group;
    record.suspect = true;
    journal_.replicas.Put(std::move(record));
    journal_.lost_frames.emplace(*group, MessageOf(RefusalOf(row, journal_.end_lost)));
    ReplicaRecovery& replica = AddReplica(*journal_.replicas.Find(*group));
    VARVE_RETURN_IF_ERROR(replica.List(/*reads_all=*/true));
    VARVE_RETURN_IF_ERROR(replica.Open(&out_.checkpoint.next_file));
    VARVE_RETURN_IF_ERROR(replica.Finish(options_.progress));
  }
  return absl::OkStatus();
}

absl::Status Recovery::Redo(const JournalFrame& frame) {
  const auto at = replicas_.find(frame.group);
  RedoObservation seen;
  if (at == replicas_.end()) {
    seen.replica = ReplicaSeen::kGone;
  } else if (at->second->record().replica_epoch != frame.replica_epoch) {
    seen.replica = ReplicaSeen::kOtherEpoch;
  }
  Decide(seen, trace_);
  return seen.replica == ReplicaSeen::kPresent ? at->second->Redo(frame, journal_.referenced)
                                               : absl::OkStatus();
}

// The record as of the end. Of a suspect replica nothing is vouched for that was not before.
ReplicaRecord Recovery::RecordOf(const ReplicaRecovery& replica) const {
  ReplicaRecord record = replica.record();
  record.suspect = !replica.files()->suspicion.ok();
  record.suspect_why = replica.suspect_why();
  if (!record.suspect && !record.segments.empty())
    record.sync_point = {record.segments.back().file, replica.files()->segments.back().end,
                         record.scalars.end.last_index, record.scalars.end.next_offset};
  // A segment without times is read by the next start, which then finds its damage again.
  for (size_t i = 0; i < record.segments.size(); ++i) {
    const PlacedSegment& placed = replica.files()->segments[i];
    SegmentRef& ref = record.segments[i];
    if (ref.end_position == 0 || !placed.damage.ok()) {
      ref.times.reset();
    } else if (!ref.times) {
      ref.times = placed.segment->times();
    }
  }
  return record;
}

// --- Strays
// ---------------------------------------------------------------------------------------

absl::Status Recovery::MoveToTrash(const std::string& path, const std::string& name) {
  ++out_.report.files_trashed;
  const std::string target = JoinPath(paths_.trash, name);
  out_.report.notes.push_back(StrCat("moved ", path, " to the trash: no replica lists it"));
  return context_.files.Rename(path, target);
}

absl::Status Recovery::TrashStrays() {
  VARVE_ASSIGN_OR_RETURN(const auto groups, context_.files.List(paths_.groups));
  options_.progress.BeginPhase("it checks the saved states of its replicas", groups.size());
  for (const DirectoryEntry& entry : groups) {
    VARVE_RETURN_IF_ERROR(JudgeGroupDirectory(entry));
    options_.progress.Advance();
  }
  return context_.files.SyncDirectory(paths_.trash);
}

absl::Status Recovery::JudgeGroupDirectory(const DirectoryEntry& entry) {
  const auto group = ParseGroupDirectoryName(entry.name);
  const std::string path = JoinPath(paths_.groups, entry.name);
  const auto at = group ? replicas_.find(*group) : replicas_.end();
  const NameObservation seen{NameSeen::kGroupDirectory,
                             at == replicas_.end() ? NameOwner::kUnknown : NameOwner::kKnown};
  if (Decide(seen, trace_).verdict == RecoveryVerdict::kTrash) {
    // A number that only a name in the trash knows is given again after a crash.
    std::string name;
    do {
      name = StrCat(entry.name, "-", out_.checkpoint.next_file.value());
      ++out_.checkpoint.next_file;
    } while (context_.files.Stat(JoinPath(paths_.trash, name)).ok());
    return MoveToTrash(path, name);
  }
  bool gone = false;
  for (const std::string& file : at->second->other_names())
    VARVE_RETURN_IF_ERROR(JudgeFile(*at->second, path, entry, file, &gone));
  VARVE_RETURN_IF_ERROR(at->second->JudgeStates());
  return gone || at->second->names_unsynced() ? context_.files.SyncDirectory(path)
                                              : absl::OkStatus();
}

absl::Status Recovery::JudgeFile(ReplicaRecovery& replica, const std::string& directory,
                                 const DirectoryEntry& group, const std::string& file, bool* gone) {
  const auto name = ParseGroupFileName(file);
  NameObservation seen;
  if (const auto state = ParseStateFileName(file)) {
    seen.name = NameSeen::kState;
    if (replica.TakeState(*state)) seen.owner = NameOwner::kKnown;
  }
  if (name) seen.name = name->kind == GroupFileKind::kIndex ? NameSeen::kIndex : NameSeen::kSegment;
  seen.replica = replica.grade();
  const std::string path = JoinPath(directory, file);
  switch (Decide(seen, trace_).verdict) {
    case RecoveryVerdict::kRemove:
      *gone = true;
      return context_.files.RemoveFile(path);
    case RecoveryVerdict::kTrash:
      *gone = true;
      return MoveToTrash(path, StrCat(group.name, "-", file));
    default:
      return absl::OkStatus();
  }
}

}  // namespace

absl::StatusOr<Recovered> Recover(const SegmentContext& context, const DirectoryPaths& paths,
                                  RecoveryOptions options) {
  return Recovery(context, paths, std::move(options)).Run();
}

}  // namespace varve::storage
