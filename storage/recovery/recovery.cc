#include "storage/recovery/recovery.h"

#include <algorithm>
#include <map>
#include <memory>
#include <utility>

#include "common/base/error.h"
#include "storage/format/segment_names.h"
#include "storage/recovery/replica_recovery.h"

namespace varve::storage {
namespace {

// Reads the journal, redoes its frames, and clears away what nothing lists: observes, and does what
// the tables say.
class Recovery {
 public:
  Recovery(const SegmentContext& context, const DirectoryPaths& paths, RecoveryTrace* trace)
      : context_(context), paths_(paths), trace_(trace) {}

  absl::StatusOr<Recovered> Run();

 private:
  absl::Status OpenReplicas();
  absl::Status AddReplica(const ReplicaRecord& record);
  absl::Status LoseEnd();
  absl::Status AddLostCreations();
  absl::Status Redo(const JournalFrame& frame);
  ReplicaRecord RecordOf(const ReplicaRecovery& replica) const;
  absl::Status TrashStrays();
  absl::Status JudgeGroupDirectory(const DirectoryEntry& entry);
  absl::Status JudgeFile(ReplicaRecovery& replica, const std::string& directory,
                         const DirectoryEntry& group, const DirectoryEntry& file, bool* gone);
  absl::Status MoveToTrash(const std::string& path, const std::string& name);

  const SegmentContext& context_;
  const DirectoryPaths& paths_;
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
  VARVE_RETURN_IF_ERROR(ReplayJournal(
      context_.files, paths_.journal, journal_,
      [this](const JournalFrame& frame) { return Redo(frame); }, trace_));
  for (auto& [group, replica] : replicas_) {
    VARVE_RETURN_IF_ERROR(replica->Finish());
    if (journal_.end_lost.empty()) journal_.end_lost = replica->beyond_journal();
  }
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

absl::Status Recovery::OpenReplicas() {
  for (const auto& [group, record] : journal_.replicas.records())
    VARVE_RETURN_IF_ERROR(AddReplica(record));
  return absl::OkStatus();
}

absl::Status Recovery::AddReplica(const ReplicaRecord& record) {
  auto& replica = replicas_[record.group];
  replica =
      std::make_unique<ReplicaRecovery>(context_, record, paths_.groups, &out_.report, trace_);
  VARVE_RETURN_IF_ERROR(replica->Open(&out_.checkpoint.next_file));
  if (const auto lost = journal_.lost_frames.find(record.group); lost != journal_.lost_frames.end())
    replica->Suspect(lost->second);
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
    VARVE_RETURN_IF_ERROR(AddReplica(*journal_.replicas.Find(*group)));
    VARVE_RETURN_IF_ERROR(replicas_.at(*group)->Finish());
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
  for (const DirectoryEntry& entry : groups) VARVE_RETURN_IF_ERROR(JudgeGroupDirectory(entry));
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
  VARVE_ASSIGN_OR_RETURN(const auto listed, context_.files.List(path));
  bool gone = false;
  for (const DirectoryEntry& file : listed)
    VARVE_RETURN_IF_ERROR(JudgeFile(*at->second, path, entry, file, &gone));
  VARVE_RETURN_IF_ERROR(at->second->JudgeStates());
  return gone || at->second->names_unsynced() ? context_.files.SyncDirectory(path)
                                              : absl::OkStatus();
}

absl::Status Recovery::JudgeFile(ReplicaRecovery& replica, const std::string& directory,
                                 const DirectoryEntry& group, const DirectoryEntry& file,
                                 bool* gone) {
  const auto name = ParseGroupFileName(file.name);
  NameObservation seen;
  if (const auto state = ParseStateFileName(file.name)) {
    seen.name = NameSeen::kState;
    if (replica.TakeState(*state)) seen.owner = NameOwner::kKnown;
  }
  if (name) {
    seen.name = name->kind == GroupFileKind::kIndex ? NameSeen::kIndex : NameSeen::kSegment;
    if (replica.InSet(name->file)) seen.owner = NameOwner::kKnown;
  }
  seen.replica = replica.grade();
  const std::string path = JoinPath(directory, file.name);
  switch (Decide(seen, trace_).verdict) {
    case RecoveryVerdict::kRemove:
      *gone = true;
      return context_.files.RemoveFile(path);
    case RecoveryVerdict::kTrash:
      *gone = true;
      return MoveToTrash(path, StrCat(group.name, "-", file.name));
    default:
      return absl::OkStatus();
  }
}

}  // namespace

absl::StatusOr<Recovered> Recover(const SegmentContext& context, const DirectoryPaths& paths,
                                  RecoveryTrace* trace) {
  return Recovery(context, paths, trace).Run();
}

}  // namespace varve::storage
