// Scrubber: reads every segment of a directory again and again, slowly, so that bytes which a disk
// loses are found while other replicas still have them.
#ifndef VARVE_STORAGE_LOG_SCRUBBER_H_
#define VARVE_STORAGE_LOG_SCRUBBER_H_

#include <deque>
#include <functional>
#include <memory>
#include <mutex>
#include <set>
#include <string>
#include <vector>

#include "common/env/clock.h"
#include "common/env/executor.h"
#include "storage/log/scrub_file.h"
#include "storage/partition_log.h"
#include "storage/scrub_report.h"
#include "storage/segment/replica_files.h"

namespace varve::storage {

// A pass takes about `period`: pieces of one pass are spread evenly over it. It goes on where it
// was when the broker was started again: a file says so, which is a hint and never synced; without
// it the pass begins anew. A pass reads the device, not the page cache. A frame that the disk
// repeatedly fails to read counts as damaged.
//
// The file also lists the damaged segments, which are verified again right after a start.
//
// Saved states are verified, too; a damaged one is of no more use until it is saved again.
//
// Of the active segment what lies below the sync point: the journal has the rest. Damage in it is
// named once while it is active and once more when the segment was closed, but counted once.
//
// Thread-safe; the work runs on one executor, which it shares with others, a piece at a time.
class Scrubber : public std::enable_shared_from_this<Scrubber> {
 public:
  // The replicas of the directory now, by group.
  using Replicas = std::function<std::vector<std::shared_ptr<ReplicaFiles>>()>;

  // Without a period nothing is scrubbed. The executor must outlive this, or Detach come first.
  Scrubber(Executor& executor, const Clock& clock, Nanos period, Replicas replicas,
           FileSystem& files, std::string place_path, std::function<bool()> may_store_findings);

  void Start();
  // Nothing is posted any more, and `replicas` is not called.
  void Detach();
  void AddListener(ScrubListener listener);
  // A read of this segment failed. It is verified now, also without a period, and through the
  // page cache, which may hold the wrong bytes.
  void Examine(const std::shared_ptr<ReplicaFiles>& replica, FileNumber file);
  [[nodiscard]] ScrubStats stats() const;

 private:
  // A segment under way.
  struct Place {
    std::shared_ptr<ReplicaFiles> replica;
    std::shared_ptr<Segment> segment;
    uint64_t end = 0;
    WalkStart next;
    bool active = false;
    Index last;                // in front of `end`, of an active one
    uint64_t truncations = 0;  // of the replica when `end` was taken
  };
  struct StatePlace {
    std::shared_ptr<ReplicaFiles> replica;
    SegmentContext context;
    SavedState name;
  };
  void Arm(Nanos wait);
  void Step();
  // How far the segment may be judged now; 0: not at all. The replica's mutex is held.
  static uint64_t JudgedEnd(const ReplicaFiles& replica, const PlacedSegment& placed);
  // The segment behind (group, index); none at the end of the pass.
  [[nodiscard]] bool FindNext();
  [[nodiscard]] bool IsBehind(GroupId group, const Segment& segment) const;
  [[nodiscard]] std::vector<std::shared_ptr<ReplicaFiles>> TakeReplicas() const;
  [[nodiscard]] int64_t PiecesOfLaterSegments() const;
  [[nodiscard]] Nanos WaitBetweenPieces();
  void BeginPass();
  void ResumePass();
  void SavePlace();
  // Forgets the findings whose segments have left their logs, and returns the others.
  std::vector<Place> PruneFindings();
  void StoreFinding(FileNumber file);
  void EndPass();
  // The replica's mutex is held.
  static Place StartOf(const std::shared_ptr<ReplicaFiles>& replica, const PlacedSegment& placed);
  void BeginExamination(const std::shared_ptr<ReplicaFiles>& replica, FileNumber file);
  void ExamineOn(Place place);
  // Moves the place on; empties it when the segment is done.
  void VerifyPiece(Place& place, Segment& source);
  void VerifyPieceOnDevice();
  void VerifyState();
  void Report(const Place& place, const absl::Status& why);
  // The replica's mutex is held.
  static void NoteDamage(const DamagedRange& range, ReplicaFiles* replica);

  Executor& executor_;
  const Clock& clock_;
  const Nanos period_;
  const Replicas replicas_;
  FileSystem& files_;
  const std::string place_path_;
  const std::function<bool()> may_store_findings_;  // null means no

  // Of the executor.
  std::vector<ScrubListener> listeners_;
  GroupId group_;  // where the pass is
  Index index_;
  Place place_;
  std::deque<StatePlace> states_;  // of the replica under way, still to be verified
  MonoTime begun_;
  int64_t pieces_left_ = 0;
  ScrubFile stored_;
  std::set<FileNumber> examined_;  // at present, out of turn
  std::set<FileNumber> named_;     // damaged segments that are active, or were when they were named

  mutable std::mutex mutex_;  // guards what follows
  bool detached_ = false;
  ScrubStats stats_;
};

}  // namespace varve::storage

#endif  // VARVE_STORAGE_LOG_SCRUBBER_H_
