// ReplicaRecovery: brings one replica of a directory up after the journal was read.
#ifndef VARVE_STORAGE_RECOVERY_REPLICA_RECOVERY_H_
#define VARVE_STORAGE_RECOVERY_REPLICA_RECOVERY_H_

#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/container/flat_hash_set.h"
#include "absl/status/statusor.h"
#include "storage/data_directory.h"
#include "storage/recovery/active_segment_scan.h"
#include "storage/recovery/recovery_progress.h"
#include "storage/recovery_table.h"
#include "storage/segment/replica_files.h"

namespace varve::storage {

// Observes the replica's files and does what the tables say: List, Open, Redo for its frames in
// order, then Finish. An error refuses the directory; damage that concerns this replica alone is in
// its files instead. One thread; blocks. Everything passed must outlive it.
class ReplicaRecovery {
 public:
  ReplicaRecovery(const SegmentContext& context, const ReplicaRecord& record,
                  const std::string& groups_directory, RecoveryReport* report,
                  RecoveryTrace* trace);

  // Lists the directory. Unless `reads_all`, it also finds the closed segments that need not be
  // read. Like SyncRedone, it may run beside the same call of other replicas.
  absl::Status List(bool reads_all);
  // Makes the directory if it is missing. Raises `next_file` above all file numbers.
  absl::Status Open(FileNumber* next_file);
  // The physical part of a frame: bytes and truncations. `referenced`: see JournalContents.
  absl::Status Redo(const JournalFrame& frame,
                    const std::map<FileNumber, FrameSequence>& referenced);
  // Syncs and releases the one file that Redo holds open.
  absl::Status SyncRedone();
  // The journal lost a frame of it, or may have. Before Finish, if that is known by then.
  void Suspect(std::string_view why);
  // Loads what is there, grades it, and makes the bytes that were redone durable; names are the
  // caller's to sync.
  absl::Status Finish(RecoveryProgress& progress);

  // After Finish, once it is known whether the journal lost its end. Cuts the entries that were
  // written for a reference that the journal does not have, unless the replica is suspect.
  absl::Status JudgeEntriesAhead();

  // After Finish. Whether the log has the entry that this saved state is of; then it is the log's.
  bool TakeState(const SavedState& state);
  // Of the states taken: the newest that is intact, and what is older, stay.
  absl::Status JudgeStates();

  [[nodiscard]] const ReplicaRecord& record() const { return record_; }
  [[nodiscard]] const std::shared_ptr<ReplicaFiles>& files() const { return files_; }
  // Why it was first found suspect, as far as is known; empty when it is not.
  [[nodiscard]] const std::string& suspect_why() const { return suspect_why_; }
  // Why the journal must have lost its end, if the segments show that; else empty.
  [[nodiscard]] const std::string& beyond_journal() const { return beyond_journal_; }
  [[nodiscard]] ReplicaGrade grade() const {
    return files_->suspicion.ok() ? ReplicaGrade::kSound : ReplicaGrade::kSuspect;
  }
  // The names in its directory other than those of its segments and their indexes, sorted.
  [[nodiscard]] const std::vector<std::string>& other_names() const { return other_names_; }
  // Whether names in its directory may not be durable. Where no frame was redone, the last pass of
  // segment syncs covered them: a start must not wait for the disk once for each idle replica.
  [[nodiscard]] bool names_unsynced() const { return names_unsynced_ || !files_->suspicion.ok(); }

 private:
  void SuspectAgain();
  void FindUnchangedSegments();
  absl::Status BeginRedoOf(Segment& segment);
  [[nodiscard]] Index LastIndexOf(const SegmentRef& ref) const;
  const RecoveryRowInfo& JudgeRedo(StepSeen step, FileNumber file, bool referenced);
  absl::Status RedoAppend(const AppendStep& step, const RecoveryRowInfo& row);
  [[nodiscard]] absl::StatusOr<bool> Reaches(const Segment& segment, uint64_t position) const;
  [[nodiscard]] SegmentPlace PlaceOf(const SegmentRef& ref) const;
  absl::StatusOr<SegmentSeen> Observe(const SegmentRef& ref, uint64_t* end, absl::Status* why);
  absl::StatusOr<SegmentSeen> LookBehind(Segment& segment, uint64_t end, absl::Status* why) const;
  absl::Status LoadSegment(const SegmentRef& ref);
  absl::Status Cut(Segment& segment, uint64_t end);
  absl::Status AddUnreadable(const SegmentRef& ref, const absl::Status& why);
  absl::Status AddDamaged(const SegmentRef& ref, const absl::Status& why);
  absl::Status LoadTail();
  absl::Status ReadTail();
  // Whether the replica can go on although `why` was found in its active segment.
  absl::StatusOr<bool> PassDamage(const absl::Status& why);
  absl::Status LoadEpochs();
  absl::StatusOr<std::vector<EpochStart>> EpochsIn(PlacedSegment* placed, Term last);
  absl::Status LoadEnds();
  absl::Status LoadPendingTrims();
  absl::Status EndActiveAtDamage();
  void StandInForEnds();
  absl::Status Sync();

  const SegmentContext& context_;
  const ReplicaRecord& record_;
  RecoveryReport* const report_;
  RecoveryTrace* const trace_;
  const std::shared_ptr<ReplicaFiles> files_;
  absl::flat_hash_map<FileNumber, std::shared_ptr<Segment>> segments_;  // of the set
  std::string suspect_why_;
  std::optional<ActiveSegmentScan> scan_;  // if PassDamage has succeeded
  std::string beyond_journal_;
  absl::flat_hash_set<FileNumber> present_;    // files that exist
  absl::flat_hash_set<FileNumber> unchanged_;  // closed segments that need not be read
  std::vector<std::string> other_names_;
  FileNumber highest_file_;
  bool directory_missing_ = false;
  bool sync_point_redone_ = false;  // if so, SyncRedone covers its segment
  Segment* redone_ = nullptr;       // written by Redo, and not synced yet
  bool names_unsynced_ = false;
  bool entries_ahead_ = false;  // the active segment was seen as kAhead
};

}  // namespace varve::storage

#endif  // VARVE_STORAGE_RECOVERY_REPLICA_RECOVERY_H_
