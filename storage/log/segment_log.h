// SegmentLog: PartitionLog on segment files and the journal.
#ifndef VARVE_STORAGE_LOG_SEGMENT_LOG_H_
#define VARVE_STORAGE_LOG_SEGMENT_LOG_H_

#include <limits>
#include <memory>
#include <utility>
#include <vector>

#include "common/env/lifetime.h"
#include "storage/disk/dirty_budget.h"
#include "storage/disk/read_pacer.h"
#include "storage/extent_reader.h"
#include "storage/log/log_compaction.h"
#include "storage/log/read_ahead.h"
#include "storage/log/scrubber.h"
#include "storage/log/staged_log.h"
#include "storage/partition_log.h"
#include "storage/segment/entry_cache.h"
#include "storage/segment/reference_writer.h"
#include "storage/segment/segment_writer.h"

namespace varve::storage {

// What all logs of a directory share.
struct LogParts {
  Journal& journal;
  std::shared_ptr<SegmentWriter> writer;
  ReferenceWriter& references;  // the way to the journal for frames
  EntryCache& cache;
  std::shared_ptr<DirtyBudget> budget;
  std::shared_ptr<SpaceReserve> reserve;
  Executor& reader;
  const Clock& clock;
  std::shared_ptr<CompactionTurns> compactions;
  SegmentContext context;
  std::shared_ptr<Scrubber> scrubber;  // runs on `reader`
  std::shared_ptr<ReadPacer> pacer;
  std::shared_ptr<ReadAhead> ahead;
  std::shared_ptr<IoPool> cold_readers;  // for the reads that somebody waits for
};

// Shard-confined like every PartitionLog; the files behind it (ReplicaFiles) outlive it until what
// it wrote is carried out.
class SegmentLog final : public PartitionLog, public ExtentReader {
 public:
  SegmentLog(const LogParts& parts, std::shared_ptr<ReplicaFiles> files, Executor& shard);
  ~SegmentLog() override;

  [[nodiscard]] GroupId group() const override { return files_->group; }
  [[nodiscard]] ReplicaEpoch replica_epoch() const override { return files_->epoch; }
  [[nodiscard]] LogEnd end() const override { return files_->scalars.end; }
  [[nodiscard]] LogStart start() const override { return files_->scalars.start; }
  [[nodiscard]] HardState hard_state() const override { return files_->scalars.hard_state; }
  [[nodiscard]] Index commit_index() const override { return files_->scalars.commit_index; }
  [[nodiscard]] const Configurations& configurations() const override {
    return files_->configurations;
  }
  [[nodiscard]] Index durable_index() const override { return files_->durable_index; }
  [[nodiscard]] std::vector<DamagedRange> damaged_ranges() const override;
  [[nodiscard]] absl::Status suspicion() const override { return files_->Suspicion(); }
  [[nodiscard]] uint64_t size_bytes() const override;
  [[nodiscard]] uint64_t active_segment_bytes() const override;
  [[nodiscard]] Index active_first_index() const override;
  [[nodiscard]] std::optional<Term> TermAt(Index index) const override;
  [[nodiscard]] std::vector<LogEnd> ends() const override;
  [[nodiscard]] const std::vector<EpochStart>& epochs() const override { return files_->epochs; }

  void Write(LogWrite write, Done done) override;
  // The frame that creates the replica; with a bootstrap entry, or empty.
  void WriteCreation(std::optional<Entry> bootstrap, Configurations configurations, Done done);

  [[nodiscard]] bool TrimDue(Index commit_index) const override;
  void NoteMissedTrim(Offset log_start) override;
  void SetTrimFloor(Index floor) override { trim_floor_ = floor; }
  [[nodiscard]] std::vector<SegmentSpan> Segments() const override;
  [[nodiscard]] std::vector<SegmentSpan> PartsOfSegment(Index first_index,
                                                        Task retry) const override;

  void Compact(const CompactionOptions& options, CompactionDone done) override;
  [[nodiscard]] Index consistent_from() const override { return files_->scalars.consistent_from; }
  [[nodiscard]] Index compacted_through() const override {
    return files_->scalars.compacted_through;
  }
  [[nodiscard]] Index TombstonesRemovedThrough() const override;
  [[nodiscard]] uint64_t Edition(Index through) const override;

  [[nodiscard]] std::unique_ptr<StagedLog> Stage() override;
  void Install(std::unique_ptr<StagedLog> staged, InstalledLog as, Done done) override;
  void Repair(std::unique_ptr<StagedLog> staged, Done done) override;
  void FindLastPlaceholder(absl::AnyInvocable<void(Index)> found) override;

  void SaveState(const StatePosition& at, std::string state, Done done) override;
  [[nodiscard]] std::vector<SavedState> SavedStates() const override;
  void LoadState(Index at_most, LoadDone done) override;

  [[nodiscard]] std::vector<Entry> ReadCached(Index from, Index through,
                                              size_t max_bytes) const override;
  void Read(Index from, Index through, size_t max_bytes, ReadDone done) override;
  void ReadUnlisted(Index from, Index through, size_t max_bytes, ReadDone done) override;
  void ReadOffset(Offset offset, Index through, size_t max_bytes, ReadDone done) override;
  void FindAppendTime(WallTime time, Index through, TimeDone done) override;
  void FindRecordTime(std::optional<WallTime> time, Offset end, RecordDone done) override;
  void ReadAround(Offset offset, absl::AnyInvocable<void(PlacedEntries)> done) const override;
  void ReadExtents(std::vector<Extent> extents,
                   absl::AnyInvocable<void(std::vector<std::string>)> done) const override;

 private:
  struct Draft {  // a frame and its file work, while they are made
    JournalFrame frame;
    FileWork work;
    std::vector<std::pair<Index, size_t>> cached;
  };
  // Wraps a callback for one call on any thread. It then runs on the shard, unless the log is gone.
  template <class Callback>
  [[nodiscard]] auto OnShard(Callback done) const {
    return lifetime_.GuardOn(shard_, std::move(done));
  }
  Draft NewDraft();
  // Where the log ends once everything from `from` on is gone.
  [[nodiscard]] EntryEnd FindCut(Index from) const;
  void Truncate(Index from, Draft* draft);
  void Append(std::vector<Entry> entries, Draft* draft);
  void BeginSegment(const Entry& start, Draft* draft);
  // segment_log_install.cc
  void Refuse(Done done, absl::Status why);
  [[nodiscard]] absl::Status WhyNotInstall(const StagedLog& staged, const InstalledLog& as) const;
  void ReplaceAll(StagedLog& staged, const InstalledLog& as, Draft* draft);
  [[nodiscard]] absl::StatusOr<std::pair<size_t, size_t>> FindReplaced(
      const StagedLog& staged) const;
  [[nodiscard]] absl::Status WhyNotMixed(const StagedLog& staged, size_t from) const;
  void ReplaceSome(StagedLog& staged, size_t from, size_t to, Draft* draft);
  // segment_log_compact.cc
  [[nodiscard]] std::vector<LogCompaction::Source> Compactable(
      const CompactionOptions& options) const;
  void AdoptCompacted(std::unique_ptr<StagedLog> staged, const LogCompaction::Progress& progress,
                      uint64_t copies, Done done);
  // segment_log_trim.cc
  [[nodiscard]] size_t ReleasableSegments(Index commit_index, Offset log_start) const;
  void ApplyTrims(Draft* draft);
  void Submit(Draft draft, bool urgent, Done done);
  void OnDurable(Index through, uint64_t truncations);

  const LogParts parts_;
  const std::shared_ptr<ReplicaFiles> files_;
  Executor& shard_;
  Index trim_floor_{std::numeric_limits<uint64_t>::max()};
  std::shared_ptr<LogCompaction> compaction_;  // under way
  // Valid while the files' count of copies equals the second value.
  Index tombstones_removed_through_;
  std::optional<uint64_t> tombstones_copies_;
  Lifetime lifetime_;
};

}  // namespace varve::storage

#endif  // VARVE_STORAGE_LOG_SEGMENT_LOG_H_
