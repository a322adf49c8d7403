// LogCompaction: one pass over the closed segments of a log. docs/internals/compaction.md, "A
// pass".
#ifndef VARVE_STORAGE_LOG_LOG_COMPACTION_H_
#define VARVE_STORAGE_LOG_LOG_COMPACTION_H_

#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "common/env/clock.h"
#include "common/env/executor.h"
#include "storage/disk/read_pacer.h"
#include "storage/log/segment_rewriter.h"
#include "storage/log/staged_log.h"
#include "storage/partition_log.h"
#include "storage/segment/segment.h"

namespace varve::storage {

class LogCompaction;

// One pass of a directory at a time: each has a large map. Of the reader's executor.
class CompactionTurns {
 public:
  explicit CompactionTurns(size_t map_bytes) : most_keys_(KeyMap::KeysWithin(map_bytes)) {}

  [[nodiscard]] size_t most_keys() const { return most_keys_; }  // on any thread
  void Enter(const std::shared_ptr<LogCompaction>& pass);
  void Leave(const LogCompaction* pass);

 private:
  void RunFirst();

  const size_t most_keys_;
  // The first one runs. Their logs own them: an executor that ends may drop the task that takes a
  // pass out of here.
  std::deque<std::weak_ptr<LogCompaction>> passes_;
};

// Reads and thinks on the reader's executor, a piece at a time, and writes through a staged log.
// Its methods are called on the log's shard, where it asks the log for what `Host` has.
class LogCompaction : public std::enable_shared_from_this<LogCompaction> {
 public:
  // A closed segment up to its last entry.
  struct Source {
    std::shared_ptr<Segment> segment;
    uint64_t end = 0;
    Index last;
  };
  struct Progress {
    Index consistent_from;
    std::optional<Index> compacted_through;  // with the last file
    Index last_tombstone = {};               // the last entry that lost an expired one
  };
  struct Host {
    std::function<std::unique_ptr<StagedLog>()> stage;
    // Takes the files in, if there are any. ABORTED when the log has changed: the pass ends.
    std::function<void(std::unique_ptr<StagedLog>, Progress, PartitionLog::Done)> adopt;
  };
  struct Parts {
    Executor& shard;
    Executor& reader;
    const Clock& clock;
    std::shared_ptr<CompactionTurns> turns;
    std::shared_ptr<ReadPacer> pacer;
  };

  // `sources` neighbour each other, from the log's first segment on; entries up to `compacted` are
  // not looked at again.
  LogCompaction(Parts parts, Host host, const CompactionOptions& options,
                std::vector<Source> sources, Index compacted, PartitionLog::CompactionDone done);

  void Begin();
  // Without an answer; the log may go.
  void Cancel();

 private:
  friend class CompactionTurns;
  using Step = void (LogCompaction::*)();

  // --- on the reader's executor
  // The next entries below source `end`; none at its beginning.
  absl::StatusOr<std::vector<Entry>> ReadNext(size_t end);
  void Scan();
  void PlanGroups();
  void BeginGroup();
  void Rewrite();
  void BeginRewriter();
  // After a piece was read, examined and written. On the executor that has the turn.
  [[nodiscard]] Nanos Pause() const;
  void OnReader(Step step, Nanos wait);

  // --- on the shard
  void OnShard(absl::AnyInvocable<void(LogCompaction&)> step);
  void NextGroup();
  void TakeRewritten(std::vector<Entry> entries, bool last);
  void FinishGroup();
  void Adopt(std::unique_ptr<StagedLog> staged);
  void End(const absl::Status& status);

  const Parts parts_;
  const CompactionOptions options_;
  const std::vector<Source> sources_;

  // Of the shard.
  Host host_;
  PartitionLog::CompactionDone done_;  // null: it is over
  std::unique_ptr<StagedLog> staged_;
  CompactionReport report_;

  // Of the executor that has the turn: each step is posted by the one before.
  KeyScan scan_;
  Index next_;              // entry to be read
  size_t piece_bytes_ = 0;  // read by the last step
  MonoTime piece_begun_;
  RewriteRules rules_;
  std::vector<size_t> groups_;  // ends of the sources that become one segment each
  size_t group_ = 0;
  std::optional<SegmentRewriter> rewriter_;
  bool probing_ = false;  // nothing is written until something differs

  bool left_ = false;  // of the reader's executor
};

}  // namespace varve::storage

#endif  // VARVE_STORAGE_LOG_LOG_COMPACTION_H_
