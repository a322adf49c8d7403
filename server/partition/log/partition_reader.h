// PartitionReader: serves reads of one replica's committed records.
#ifndef VARVE_SERVER_PARTITION_LOG_PARTITION_READER_H_
#define VARVE_SERVER_PARTITION_LOG_PARTITION_READER_H_

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "server/api/status_messages.h"
#include "server/partition/log/archive.h"
#include "server/partition/log/local_replica.h"
#include "server/partition/log/log_search.h"
#include "server/partition/log/partition_types.h"
#include "server/partition/log/start_reads.h"

namespace varve::server {

class LogEndCache;

// Reads batches, hides aborted transactions, looks up offsets, and keeps the readers that wait for
// new records. It writes nothing. Confined to the shard; callbacks run there, never from within the
// call. A method that Partition also has is documented there.
class PartitionReader {
 public:
  using ReadDone = absl::AnyInvocable<void(absl::StatusOr<ReadOutcome>)>;
  using BoundsDone = absl::AnyInvocable<void(absl::StatusOr<LogBounds>)>;
  using MatchDone = absl::AnyInvocable<void(absl::StatusOr<std::optional<OffsetMatch>>)>;
  using ConfirmDone = absl::AnyInvocable<void(absl::Status)>;
  using WaiterId = uint64_t;
  // Turns a storage error into the error that the reader gets.
  using ExplainError = std::function<absl::Status(absl::Status)>;

  PartitionReader(const LocalReplica& replica, ExplainError explain)
      : replica_(replica), explain_(std::move(explain)), search_(replica, explain_) {}

  // With Markers::kShown, markers are among the entries, and a read that ends in aborted batches
  // ends with an abort marker that is made up for their last offset.
  void Read(ReadPoint from, size_t max_bytes, Isolation isolation, Markers markers, ReadDone done,
            ReadSource source = ReadSource::kLeader);
  // Returns what Read would, if that is certain to be no entries and no error. A leader also
  // stores the answer in its shard's `cache`, and keeps that row up to date.
  std::optional<ReadOutcome> ReadAtEnd(ReadPoint from, Isolation isolation, ReadSource source,
                                       LogEndCache& cache);
  // Whether a read at this offset goes to the object store.
  [[nodiscard]] bool IsArchived(Offset offset) const;
  // Begins the download for an archived offset, so that those of several partitions overlap.
  void Prefetch(Offset offset);
  // Returns an answer without entries that may stand in for an archived read. There is none if the
  // read may have an error to report.
  std::optional<ReadOutcome> SkipArchived(ReadPoint from, Isolation isolation, ReadSource source);
  // Answers a query within the bounds that FindBounds reports; fails as FindBounds does.
  void Find(const OffsetQuery& query, Isolation isolation, MatchDone done);
  void ConfirmLeading(ConfirmDone done);
  // The bounds as readers may rely on them: with kReadCommitted once all that is committed is known
  // of transactions. WhyNotServing when this replica does not lead, or no longer.
  void FindBounds(Isolation isolation, BoundsDone done);
  // First committed record appended at or after `time`.
  void FindAppendTime(WallTime time, MatchDone done);
  // Calls `wake` once: when a reader gets beyond `offset`, or serving state changed (then ask
  // again).
  WaiterId AwaitAbove(Offset offset, Isolation isolation, Task wake,
                      ReadSource source = ReadSource::kLeader);
  void CancelWait(WaiterId waiter);
  // Returns the error that a read at `point` would get now, or OK.
  [[nodiscard]] absl::Status CheckReadable(const ReadPoint& point) const;
  // LOG_DIVERGED unless this log continues the history that a conditional writer has seen. The
  // caller must confirm the leadership before it reports that.
  [[nodiscard]] absl::Status CheckWriterHistory(ReadPoint point) const;
  // Whether this replica serves such a read although it does not lead.
  [[nodiscard]] bool ServesAsFollower(ReadSource source) const;

  // Calls `retry` when more of the derived state is known.
  void AwaitState(Task retry) { state_readers_.push_back(std::move(retry)); }

  void OnRoleChange(const raft::RoleChange& change);
  // Delivers the result of a Raft read barrier.
  void OnRead(const raft::ReadResult& read);
  // Wakes the waiters whose offset has become readable.
  void WakeReaders();
  // Wakes every waiter. Call when leadership changes.
  void WakeAllReaders();
  // Retries the calls that wait for the transaction state. Call when that state changes.
  void ReadAgain();
  // While the disk is slow and this replica does not lead, readers are sent to the leader.
  void SetDiskSlow(bool slow);
  // Reports a recent read of archived records that failed.
  void AddConditions(std::vector<Condition>* out) const;
  // Answers everything in flight with SHUTTING_DOWN.
  void Stop();

  // Returns the bytes of the batches that reads have returned since the last call.
  uint64_t TakeDeliveredBytes() { return std::exchange(delivered_bytes_, 0); }
  [[nodiscard]] StartReads& start_reads() { return start_reads_; }

 private:
  struct PendingRead {
    ReadPoint from;  // carries the current leader epoch, which the outcome reports
    size_t max_bytes;
    Isolation isolation;
    Markers markers;
    Offset end;  // the reader's end of the log when the read began
    ReadDone done;
    ReadSource source;
    bool archived = false;
  };

  struct ArchiveFailure {
    Offset at;
    MonoTime seen;
    std::string cause;
    bool damage;  // rather than an outage
  };

  [[nodiscard]] absl::Status CheckServing() const;
  [[nodiscard]] absl::Status CheckFollowerHas(const ReadPoint& point) const;
  [[nodiscard]] absl::Status CheckHistory(const ReadPoint& point) const;
  [[nodiscard]] bool IsBehind(const ReadPoint& point) const;
  // Why a read cannot begin, or false if it has to wait for the derived state.
  absl::StatusOr<bool> MayRead(const ReadPoint& point, Isolation isolation, ReadSource source);
  // Whether Read would accept the position at once.
  bool IsConfirmed(const ReadPoint& point, Isolation isolation, ReadSource source);
  absl::StatusOr<bool> KnowsEnough(Isolation isolation);
  void ReadIfLeading(ReadPoint from, size_t max_bytes, Isolation isolation, Markers markers,
                     ReadDone done);
  void FinishRead(uint64_t read, absl::StatusOr<storage::ReadResult> result);
  void ReadArchived(PendingRead pending);
  void FinishArchivedReads(Offset from, size_t max_bytes, absl::StatusOr<ArchivedEntries> result);
  void NoteArchivedRead(Offset from, const absl::Status& status);
  // `outcomes` tells which transactions among the entries were aborted.
  void Deliver(PendingRead pending, std::vector<Entry> entries, const StateItems& outcomes);
  void RedirectStalledReads();
  void ReadAnew(PendingRead pending);
  // Runs the read once the archived terms have confirmed its epoch. `local` is the verdict of the
  // local ones.
  void CheckArchivedHistory(PendingRead pending, absl::Status local);
  void ReplyConfirmed(ConfirmDone done, absl::Status status);
  [[nodiscard]] ReadOutcome NothingAt(const ReadPoint& point) const;
  [[nodiscard]] Offset EndFor(Isolation isolation) const;

  const LocalReplica& replica_;
  const ExplainError explain_;
  // The log drops its callbacks when it is destroyed, so calls in flight are kept here for Stop.
  std::map<uint64_t, PendingRead> reads_;
  bool disk_slow_ = false;
  std::optional<Term> led_term_;  // The current term, if its leader is known.
  MonoTime transfer_ends_;
  LogSearch search_;
  std::unique_ptr<ArchiveFailure> failure_;
  std::map<raft::ReadId, ConfirmDone> barriers_;
  uint64_t last_read_ = 0;
  uint64_t delivered_bytes_ = 0;
  StartReads start_reads_;
  std::vector<Task> state_readers_;  // retried when more of the derived state is known
  std::map<Isolation, std::map<std::pair<Offset, WaiterId>, Task>> readers_;
  std::map<WaiterId, std::pair<Isolation, Offset>> waiters_;
  WaiterId next_waiter_ = 1;
  LogEndCache* cached_in_ = nullptr;  // while the cache has a row for this partition
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_LOG_PARTITION_READER_H_
