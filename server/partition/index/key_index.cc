#include "server/partition/index/key_index.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "common/base/error.h"
#include "common/base/limits.h"
#include "server/api/defect.h"

namespace varve::server {
namespace {

// While no search waits, entries gather for this long, because large writes are cheaper.
constexpr Nanos kIndexDelay = 20 * kMillisecond;
constexpr Nanos kIndexRetryPause = kSecond;
constexpr size_t kIndexChunkBytes = limits::kMiB;
constexpr size_t kLeastSweepRows = 2048;

constexpr EventKind kIndexBuilding{"key_index_building", EventLevel::kInfo,
                                   "a replica builds its index of keys from its log"};
constexpr EventKind kIndexBuilt{"key_index_built", EventLevel::kInfo,
                                "a replica has built its index of keys"};
constexpr EventKind kIndexFailed{"key_index_failed", EventLevel::kWarn,
                                 "a replica cannot update its index of keys, and tries again"};

struct StoredIndex {
  std::shared_ptr<storage::StateStore> store;
  uint64_t generation = 0;
  std::optional<IndexProgress> progress = {};  // absent: it has no rows
};

absl::StatusOr<StoredIndex> LoadIndex(IndexStore::Opened store, GroupId group, bool discard) {
  VARVE_RETURN_IF_ERROR(store.status());
  VARVE_ASSIGN_OR_RETURN(const auto fold, (*store)->FindFold(group));
  if (fold && !discard) {
    VARVE_ASSIGN_OR_RETURN(const std::optional<IndexProgress> progress,
                           IndexRows(*store, group, fold->generation).LoadProgress(fold->position));
    if (progress) return StoredIndex{*store, fold->generation, progress};
  }
  VARVE_ASSIGN_OR_RETURN(const uint64_t generation, (*store)->BeginFold(group));
  return StoredIndex{*store, generation};
}

}  // namespace

void KeyIndex::SetEnabled(bool enabled) {
  if (std::exchange(enabled_, enabled) == enabled) return;
  if (enabled) return Restart(0);
  Stop();
  store_->Drop(replica_.group());
}

void KeyIndex::Stop() {
  enabled_ = false;
  run_ = {};
  rows_.reset();
  wake_ = nullptr;
  delay_.Cancel();
}

// The snapshot may hold records that compaction had removed from the former log.
void KeyIndex::OnLogReplaced() {
  discard_stored_ = true;
  if (enabled_) Restart(0);
}

void KeyIndex::OnRowsUnreadable(const absl::Status& why) {
  if (!rows_) return;
  NoteFailure(why);
  Restart(kIndexRetryPause);
}

void KeyIndex::Restart(Nanos pause) {
  Stop();
  enabled_ = true;
  run_ = Run(pause);
}

void KeyIndex::OnFoldable() {
  if (wake_ == nullptr) return;
  if (!waiters_.empty()) return Wake();
  if (!delay_.armed()) delay_.Arm(kIndexDelay, [this] { Wake(); });
}

void KeyIndex::Wake() {
  delay_.Cancel();
  if (wake_ != nullptr) std::exchange(wake_, nullptr)(true);
}

void KeyIndex::NoteFailure(const absl::Status& why) {
  if (std::exchange(failure_, why).ok())
    replica_.events().Emit(
        Event(kIndexFailed, std::string(MessageOf(why))).Partition(replica_.group()));
}

Async<void> KeyIndex::Run(Nanos pause) {
  for (;; pause = kIndexRetryPause) {
    if (pause > 0) co_await SleepUntil(replica_.shard(), replica_.clock().Now() + pause);
    NoteFailure(co_await Follow());
  }
}

// Adding and sweeping take turns, because each write stores the whole progress.
AsyncStatus KeyIndex::Follow() {
  VARVE_CO_RETURN_IF_ERROR(co_await OpenRows());
  for (;;) {
    const Index target = replica_.foldable_index();
    do {
      if (progress_.position.applied < target)
        VARVE_CO_RETURN_IF_ERROR(co_await AddEntries(target));
      for (const auto& [entry, wake] : waiters_) {
        if (entry > progress_.position.applied) break;
        wake(true);
      }
      BeginSweepIfDue();
      if (sweep_) VARVE_CO_RETURN_IF_ERROR(co_await ContinueSweep());
    } while (progress_.position.applied < target);
    failure_ = absl::OkStatus();
    if (std::exchange(building_, false))
      replica_.events().Emit(Event(kIndexBuilt, "it has reached the end of the log")
                                 .Partition(replica_.group())
                                 .Detail("entries", progress_.rows));
    if (!sweep_) co_await AwaitWork();
  }
}

Async<void> KeyIndex::AwaitWork() {
  const Future<bool> woken(replica_.shard());
  wake_ = woken.Setter();
  if (progress_.position.applied < replica_.foldable_index()) OnFoldable();
  co_await woken;
}

// Two logs that have the same term at one index are equal up to there, as Raft guarantees.
AsyncStatus KeyIndex::OpenRows() {
  rows_.reset();
  sweep_.reset();
  const storage::PartitionLog& log = replica_.log();
  for (;; discard_stored_ = true) {
    const Future<absl::StatusOr<StoredIndex>> loaded(replica_.shard());
    store_->WithStore([group = replica_.group(), discard = discard_stored_,
                       set = loaded.Setter()](IndexStore::Opened store) {
      set(LoadIndex(std::move(store), group, discard));
    });
    VARVE_CO_ASSIGN_OR_RETURN(const StoredIndex stored, co_await loaded);
    if (stored.progress &&
        log.TermAt(stored.progress->position.applied) != stored.progress->position.term)
      continue;
    progress_ = stored.progress.value_or(IndexProgress{
        .swept_start = log.start().offset, .swept_compaction = log.compacted_through()});
    if (!stored.progress && log.end().next_offset > log.start().offset &&
        !std::exchange(building_, true))
      replica_.events().Emit(
          Event(kIndexBuilding, "it has no index that fits its log").Partition(replica_.group()));
    rows_.emplace(stored.store, replica_.group(), stored.generation);
    discard_stored_ = false;
    co_return absl::OkStatus();
  }
}

AsyncOr<KeyIndex::Chunk> KeyIndex::ReadChunk(Index from, Index through) {
  storage::PartitionLog& log = replica_.log();
  Chunk chunk;
  if (from >= log.start().index) chunk.entries = log.ReadCached(from, through, kIndexChunkBytes);
  if (!chunk.entries.empty()) co_return chunk;
  {
    const auto waiter = std::make_shared<char>();
    const Future<IndexStore::Turn> turn(replica_.shard());
    store_->AwaitTurn(waiter, turn.Setter());
    chunk.turn = co_await turn;
  }
  if (from < log.start().index) co_return chunk;
  const Future<absl::StatusOr<storage::ReadResult>> read(replica_.shard());
  log.Read(from, through, kIndexChunkBytes, read.Setter());
  absl::StatusOr<storage::ReadResult> result = co_await read;
  if (from < log.start().index) co_return chunk;
  VARVE_CO_RETURN_IF_ERROR(result.status());
  if (result->entries.empty()) co_return MakeError(Reason::DATA_LOSS, "the log lacks entry ", from);
  chunk.entries = std::move(result->entries);
  co_return chunk;
}

template <class Write>
AsyncStatus KeyIndex::WriteRows(Write write) {
  using Written = std::tuple<absl::Status, IndexProgress, std::optional<IndexSweep>>;
  const Future<Written> written(replica_.shard());
  store_->writer().Post([write = std::move(write), rows = *rows_, progress = progress_,
                         sweep = sweep_, set = written.Setter()]() mutable {
    absl::Status status = write(rows, &progress, sweep ? &*sweep : nullptr);
    set(Written(std::move(status), progress, std::move(sweep)));
  });
  Written result = co_await written;
  VARVE_CO_RETURN_IF_ERROR(std::get<absl::Status>(result));
  progress_ = std::get<IndexProgress>(result);
  sweep_ = std::get<std::optional<IndexSweep>>(std::move(result));
  co_return absl::OkStatus();
}

AsyncStatus KeyIndex::AddEntries(Index through) {
  const Index from = std::max(progress_.position.applied + 1, replica_.log().start().index);
  VARVE_CO_ASSIGN_OR_RETURN(Chunk chunk, co_await ReadChunk(from, std::max(from, through)));
  if (chunk.entries.empty()) co_return absl::OkStatus();
  auto add = [chunk = std::move(chunk)](const IndexRows& rows, IndexProgress* progress,
                                        IndexSweep* /*sweep*/) {
    return rows.Add(chunk.entries, progress);
  };
  const uint64_t before = progress_.rows;
  VARVE_CO_RETURN_IF_ERROR(co_await WriteRows(std::move(add)));
  rows_since_sweep_step_ = progress_.rows - before;
  co_return absl::OkStatus();
}

// A sweep reads all rows. It waits until half of them may be dangling, or until compaction, which
// has read the whole log, has run. So it adds a constant cost to each record.
void KeyIndex::BeginSweepIfDue() {
  if (sweep_) return;
  const storage::PartitionLog& log = replica_.log();
  const LogStart start = log.start();
  const int64_t trimmed = start.offset - progress_.swept_start;
  const Index compacted = log.compacted_through();
  if (compacted > progress_.swept_compaction && compacted <= progress_.position.applied) {
    sweep_ = IndexSweep{start.offset, compacted, start.index};
  } else if (trimmed > 0 && trimmed >= progress_.next_offset - start.offset) {
    sweep_ = IndexSweep{start.offset, progress_.swept_compaction, progress_.swept_compaction + 1};
  }
}

AsyncStatus KeyIndex::ContinueSweep() {
  if (sweep_->stamping()) {
    VARVE_CO_ASSIGN_OR_RETURN(Chunk chunk,
                              co_await ReadChunk(sweep_->next_to_stamp, sweep_->compacted_through));
    if (chunk.entries.empty()) {
      sweep_->next_to_stamp = replica_.log().start().index;
      co_return absl::OkStatus();
    }
    auto stamp = [chunk = std::move(chunk)](const IndexRows& rows, IndexProgress* progress,
                                            IndexSweep* sweep) {
      return rows.Stamp(chunk.entries, *progress, sweep);
    };
    co_return co_await WriteRows(std::move(stamp));
  }
  // The sweep must outrun the writers.
  const size_t limit =
      std::max<size_t>(kLeastSweepRows, 4 * std::exchange(rows_since_sweep_step_, 0));
  auto remove = [limit](const IndexRows& rows, IndexProgress* progress, IndexSweep* sweep) {
    return rows.Sweep(limit, progress, sweep);
  };
  VARVE_CO_RETURN_IF_ERROR(co_await WriteRows(std::move(remove)));
  if (sweep_->done) sweep_.reset();
  co_return absl::OkStatus();
}

AsyncOr<IndexRows> KeyIndex::AwaitEntry(Index entry, MonoTime give_up) {
  if (rows_ && Planted(Defect::kIndexReadBehind)) co_return *rows_;
  while (!rows_ || progress_.position.applied < entry) {
    if (!enabled_ || replica_.clock().Now() >= give_up) co_return WhyBehind();
    const Future<bool> reached(replica_.shard());
    reached.SetAt(give_up, false);
    const auto waiter = waiters_.emplace(entry, reached.Setter());
    const absl::Cleanup leave = [this, waiter] { waiters_.erase(waiter); };
    if (progress_.position.applied < replica_.foldable_index()) Wake();
    co_await reached;
  }
  co_return *rows_;
}

absl::Status KeyIndex::WhyBehind() const {
  if (!enabled_)
    return MakeError(Reason::OFFSET_NOT_AVAILABLE, "the leader has no index of the keys yet");
  if (!failure_.ok())
    return MakeError(Reason::OFFSET_NOT_AVAILABLE, "the leader cannot update its index of keys: ",
                     MessageOf(replica_.ForClient(failure_)));
  return MakeError(Reason::OFFSET_NOT_AVAILABLE, "the leader is building its index of keys, which ",
                   "still lacks ", lag(), " records");
}

uint64_t KeyIndex::lag() const {
  if (!enabled_) return 0;
  const LogBounds bounds = replica_.bounds();
  const Offset reached =
      rows_ ? std::max(progress_.next_offset, bounds.log_start) : bounds.log_start;
  return static_cast<uint64_t>(std::max<int64_t>(bounds.high_watermark - reached, 0));
}

}  // namespace varve::server
