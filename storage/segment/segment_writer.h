// SegmentWriter: carries durable frames out in segment files, and makes those durable in paced
// passes.
#ifndef VARVE_STORAGE_SEGMENT_SEGMENT_WRITER_H_
#define VARVE_STORAGE_SEGMENT_SEGMENT_WRITER_H_

#include <atomic>
#include <deque>
#include <memory>
#include <mutex>
#include <variant>
#include <vector>

#include "common/env/executor.h"
#include "storage/disk/dirty_budget.h"
#include "storage/disk/io_pool.h"
#include "storage/disk/space_reserve.h"
#include "storage/journal.h"
#include "storage/segment/entry_cache.h"
#include "storage/segment/file_work.h"
#include "storage/segment/replica_files.h"
#include "storage/segment/sync_schedule.h"
#include "storage/segment/tail_buffer.h"
#include "storage/segment_writer_stats.h"

namespace varve::storage {

// Thread-safe. Writes run on one executor, those of a replica in the order of Enqueue, and syncs on
// another. Small appends first gather in a TailBuffer. A pass covers
// what was written before it began; one begins early when many files wait, and writes wait for it,
// since a file stays open until it is synced. A write that finds the disk full takes room from the
// reserve; when that is used up, writes wait, in their order, and are tried again by themselves.
// Any other error of a write, and any of a sync, is final: the directory is failed, nothing more is
// written, and no frame is reported durable. Order on disk: a truncation removes later segments
// first, and a segment's index before it.
class SegmentWriter : public std::enable_shared_from_this<SegmentWriter> {
 public:
  struct Parts {
    FileSystem& files;
    Executor& writes;
    Executor& syncs;
    const Clock& clock;
    std::shared_ptr<DirtyBudget> budget;
    std::shared_ptr<SpaceReserve> reserve;
    std::string groups_directory;
    Nanos sync_interval;
    // Segment files that may wait for their sync, and so stay open, at a time.
    size_t max_unsynced_files;
    TailBuffer::Limits tails = {};
    std::shared_ptr<IoPool> syncers = std::make_shared<IoPool>(std::vector<Executor*>());
    bool leaders_cache = true;  // whether leaders write their entries through the page cache
  };
  explicit SegmentWriter(Parts parts)
      : parts_(std::move(parts)),
        tails_(parts_.tails),
        dirty_(parts_.sync_interval, parts_.tails.delay) {}

  // Before the first Enqueue.
  void SetJournal(Journal* journal) { journal_ = journal; }
  void Enqueue(FileWork work);
  // Writes the small appends that wait in memory, because somebody needs that memory.
  void FlushTails();
  // A pass as soon as may be, over everything enqueued before.
  void RequestSync();
  // Runs `task` on the write executor when every work that was enqueued before is carried out or
  // in the tail buffer, those included that wait for room. It shall not wait itself: what follows
  // comes behind it. Dropped once detached, at the latest with the writer, which it must not keep
  // alive.
  using Turn = absl::AnyInvocable<void(SegmentWriter&)>;
  void RunInTurn(Turn task);
  // Runs `task` on the write executor, whatever waits; on the sync executor behind that. Neither
  // once detached: then it is dropped.
  void RunOnWriter(Task task);
  void RunOnSyncer(Task task);
  // On the write executor: frees `bytes` of the reserve for a rewrite that will give them back.
  // Rewrites that shared the reserve might all fail, so it serves one `borrower` until that
  // expires.
  [[nodiscard]] bool LendSpace(uint64_t bytes, const std::shared_ptr<const void>& borrower);
  // Whether large writes to this segment go through the page cache. Fresh pages cost much CPU time,
  // and consumers read from the leader.
  [[nodiscard]] bool Caches(ReplicaFiles& replica, const Segment& segment) const;
  // Creates the file; an earlier attempt may have lacked the space for its header.
  static absl::Status CreateSegment(Segment& segment);
  // Segments of a replica lose their place among those that wait for a sync.
  void ForgetUnsynced(ReplicaFiles* replica);
  // Calls `done` on the sync executor when everything enqueued before is written and synced; drops
  // it when the writer is detached before.
  void Drain(absl::AnyInvocable<void(absl::Status)> done);
  // DISK_FAILED once failed.
  [[nodiscard]] absl::Status health() const;
  // The first one also fails the journal.
  void Fail(const absl::Status& why);
  // Files removed because a trim left them behind the log start, since the start.
  [[nodiscard]] uint64_t trimmed_segments() const { return trimmed_segments_.load(); }
  [[nodiscard]] SegmentWriterStats stats() const { return {created_, syncs_, sync_time_}; }
  [[nodiscard]] bool waits_for_space() const { return waits_for_space_.load(); }
  // The directory is going away, and the executors after it, in any order: nothing is posted to
  // them any more.
  void Detach();

 private:
  void PostWorks(std::vector<FileWork> works);
  void ArmTailTimer();
  void Hold(std::variant<FileWork, Turn> next);
  void CarryHeld();
  // Whether it is carried out; otherwise it waits, and will be tried again.
  bool CarryOut(FileWork& work);
  // CarryFiles, with room from the reserve where the disk has none.
  absl::Status CarryWithReserve(FileWork& work);
  void WaitForSpace();
  // Whether too many files are open; then a pass will go on with the writes.
  bool WaitForSync();
  void FinishWork(FileWork& work);
  absl::Status CarryFiles(FileWork& work);
  [[nodiscard]] bool SyncsAreFast() const;
  absl::Status CarryAppend(const FileWork& work, const FileWork::Append& append);
  static void NoteWritten(ReplicaFiles& replica, const SyncPoint& end);
  void MarkDirty(const std::shared_ptr<ReplicaFiles>& replica);
  // Runs `step` on the sync executor, behind the writes that are queued now; never once detached.
  void PostBehindWrites(absl::AnyInvocable<void(SegmentWriter&)> step);
  // A pass over what has left the tail buffer.
  void RequestPass();
  void Pass();
  void Sync(const SyncSchedule::Replicas& replicas);
  // Whether the pass may sync the replica now. If not, the next one may.
  static bool ClaimForPass(ReplicaFiles& replica);
  absl::Status SyncReplica(ReplicaFiles& replica);
  void ArmTimer();
  void OnTimer();

  const Parts parts_;
  // Of the write executor: what is being carried out, or waits.
  std::deque<std::variant<FileWork, Turn>> held_;
  std::weak_ptr<const void> borrower_;  // of the write executor
  std::atomic<bool> waits_for_space_ = false;
  std::atomic<bool> waits_for_sync_ = false;
  std::atomic<size_t> unwritten_ = 0;       // of held_
  std::atomic<size_t> unsynced_files_ = 0;  // in `unsynced` of all replicas
  std::atomic<uint64_t> trimmed_segments_ = 0;
  std::atomic<uint64_t> created_ = 0;
  std::atomic<uint64_t> syncs_ = 0;
  std::atomic<Nanos> sync_time_ = 0;
  Journal* journal_ = nullptr;
  mutable std::mutex mutex_;
  absl::Status failure_;
  TailBuffer tails_;
  bool tail_timer_armed_ = false;
  SyncSchedule dirty_;
  bool pass_posted_ = false;
  bool pass_again_ = false;  // asked for while one was posted, which may not cover all
  bool timer_armed_ = false;
};

}  // namespace varve::storage

#endif  // VARVE_STORAGE_SEGMENT_SEGMENT_WRITER_H_
