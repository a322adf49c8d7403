// SegmentLog: its compaction. docs/internals/compaction.md.
#include <algorithm>
#include <utility>

#include "common/base/check.h"
#include "common/base/error.h"
#include "storage/log/log_compaction.h"
#include "storage/log/segment_log.h"
#include "storage/lost_entries.h"

namespace varve::storage {

// files_->mutex held. Closed segments from the log's first one on that the limit leaves behind.
std::vector<LogCompaction::Source> SegmentLog::Compactable(const CompactionOptions& options) const {
  const ReplicaFiles& files = *files_;
  const Index limit = std::min({options.through, files.scalars.commit_index, files.synced.index});
  std::vector<LogCompaction::Source> out;
  for (size_t i = 0; i + 1 < files.segments.size(); ++i) {
    const PlacedSegment& placed = files.segments[i];
    const Index next = files.segments[i + 1].segment->first_index();
    if (next > limit + 1 || next > trim_floor_ || !placed.damage.ok() ||
        placed.written_end != placed.end || placed.segment->max_append_time() > options.newest)
      break;
    out.push_back({placed.segment, placed.end, next - 1});
  }
  return out;
}

void SegmentLog::Compact(const CompactionOptions& options, CompactionDone done) {
  VARVE_CHECK(shard_.InExecutor() && compaction_ == nullptr);
  absl::Status why = parts_.writer->health();
  why.Update(files_->Suspicion());
  CompactionReport nothing;
  std::vector<LogCompaction::Source> sources;
  uint64_t copies = 0;
  bool lacks_sync = false;
  {
    std::lock_guard lock(files_->mutex);
    nothing.through = files_->scalars.compacted_through;
    sources = Compactable(options);
    copies = files_->copies;
    lacks_sync = files_->synced.index < options.through;
  }
  // Only synced segments are compacted. A caller in a hurry need not wait for the periodic sync.
  if (why.ok() && lacks_sync && options.bytes_per_second == 0) parts_.writer->RequestSync();
  const bool due = !sources.empty() && (options.again || sources.back().last > nothing.through);
  if (!why.ok()) return OnShard(std::move(done))(why);
  if (!due) return OnShard(std::move(done))(nothing);
  LogCompaction::Host host;
  host.stage = [this] {
    std::unique_ptr<StagedLog> staged = Stage();
    staged->AllowBorrowing();
    return staged;
  };
  host.adopt = [this, copies](std::unique_ptr<StagedLog> staged,
                              const LogCompaction::Progress& progress, Done adopted) {
    AdoptCompacted(std::move(staged), progress, copies, std::move(adopted));
  };
  // A pass reads the files directly, so the damage that ends it is not known to anybody yet.
  auto examine = [scrubber = parts_.scrubber, files = files_, sources] {
    for (const LogCompaction::Source& source : sources)
      scrubber->Examine(files, source.segment->file());
  };
  compaction_ = std::make_shared<LogCompaction>(
      LogCompaction::Parts{shard_, parts_.reader, parts_.clock, parts_.compactions, parts_.pacer},
      std::move(host), options, std::move(sources), nothing.through,
      [this, examine, done = std::move(done)](absl::StatusOr<CompactionReport> report) mutable {
        if (ShowsDamage(report.status()) || IsFileMissing(report.status())) examine();
        compaction_ = nullptr;
        done(std::move(report));
      });
  compaction_->Begin();
}

Index SegmentLog::TombstonesRemovedThrough() const {
  std::lock_guard lock(files_->mutex);
  return tombstones_copies_ == files_->copies ? tombstones_removed_through_
                                              : files_->scalars.consistent_from;
}

// File numbers grow, and are never used again.
uint64_t SegmentLog::Edition(Index through) const {
  std::lock_guard lock(files_->mutex);
  FileNumber newest;
  for (const PlacedSegment& placed : files_->segments)
    if (placed.segment->first_index() <= through) newest = std::max(newest, placed.segment->file());
  return newest.value();
}

// The log may have been trimmed, or have come from another replica, since the pass began.
void SegmentLog::AdoptCompacted(std::unique_ptr<StagedLog> staged,
                                const LogCompaction::Progress& progress, uint64_t copies,
                                Done done) {
  absl::Status why = parts_.writer->health();
  why.Update(files_->Suspicion());
  Draft draft = NewDraft();
  if (why.ok()) {
    std::lock_guard lock(files_->mutex);
    absl::StatusOr<std::pair<size_t, size_t>> replaced;
    if (staged != nullptr) replaced = FindReplaced(*staged);
    if (files_->copies != copies || (staged != nullptr && !replaced.ok())) {
      why = absl::AbortedError("the log has changed");
    } else {
      if (staged != nullptr) {
        const Index last = staged->end().last_index;
        ReplaceSome(*staged, replaced->first, replaced->second, &draft);
        // Readers see the same whether or not something was in memory.
        auto& cache = files_->cache;
        while (!cache.empty() && cache.front().header.last_index <= last) cache.pop_front();
      }
      ReplicaScalars& scalars = files_->scalars;
      if (std::exchange(tombstones_copies_, copies) != copies)
        tombstones_removed_through_ = scalars.consistent_from;
      tombstones_removed_through_ = std::max(tombstones_removed_through_, progress.last_tombstone);
      scalars.consistent_from = std::max(scalars.consistent_from, progress.consistent_from);
      if (progress.compacted_through) scalars.compacted_through = *progress.compacted_through;
    }
  }
  if (!why.ok()) return Refuse(std::move(done), std::move(why));
  Submit(std::move(draft), /*urgent=*/false, std::move(done));
}

}  // namespace varve::storage
