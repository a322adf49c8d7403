#include "server/partition/index/key_index.h"

#include <algorithm>
#include <functional>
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
// A pass of compaction adds no entry to the log, so an idle index looks for one this often.
constexpr Nanos kIndexSweepCheck = 30 * kSecond;
constexpr size_t kIndexChunkBytes = limits::kMiB;

constexpr EventKind kIndexBuilding{"key_index_building", EventLevel::kInfo,
                                   "a replica builds its index of keys from its log"};
constexpr EventKind kIndexBuilt{"key_index_built", EventLevel::kInfo,
                                "a replica has built its index of keys"};
constexpr EventKind kIndexFailed{"key_index_failed", EventLevel::kWarn,
                                 "a replica cannot update its index of keys, and tries again"};

// What a task on the store's executor tells the shard.
struct WriterState {
  explicit WriterState(const IndexWriter& writer)
      : rows(writer.Rows()), progress(writer.progress()), untidy(writer.untidy()) {}
  IndexRows rows;
  IndexProgress progress;
  bool untidy;
};

struct OpenedIndex {
  std::shared_ptr<IndexWriter> writer;
  WriterState state;
  bool was_stored;
};

absl::StatusOr<OpenedIndex> OpenIndex(IndexStore::Opened store, GroupId group, bool discard,
                                      Index compacted_through) {
  VARVE_RETURN_IF_ERROR(store.status());
  VARVE_ASSIGN_OR_RETURN(const auto fold, (*store)->FindFold(group));
  if (fold && !discard) {
    VARVE_ASSIGN_OR_RETURN(const std::shared_ptr<IndexWriter> stored,
                           IndexWriter::Load({*store, group, fold->generation}, fold->position));
    if (stored != nullptr) return OpenedIndex{stored, WriterState(*stored), /*was_stored=*/true};
  }
  VARVE_ASSIGN_OR_RETURN(const uint64_t generation, (*store)->BeginFold(group));
  const auto empty = std::make_shared<IndexWriter>(
      IndexFold{*store, group, generation}, IndexProgress{.compacted_through = compacted_through});
  return OpenedIndex{empty, WriterState(*empty), /*was_stored=*/false};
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
  writer_.reset();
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
      VARVE_CO_RETURN_IF_ERROR(co_await ContinueSweep());
      if (untidy_) VARVE_CO_RETURN_IF_ERROR(co_await WriteRows(std::mem_fn(&IndexWriter::Tidy)));
    } while (progress_.position.applied < target);
    failure_ = absl::OkStatus();
    if (std::exchange(building_, false))
      replica_.events().Emit(Event(kIndexBuilt, "it has reached the end of the log")
                                 .Partition(replica_.group())
                                 .Detail("entries", entries()));
    if (!sweep_ && !untidy_) co_await AwaitWork();
  }
}

Async<void> KeyIndex::AwaitWork() {
  const Future<bool> woken(replica_.shard());
  wake_ = woken.Setter();
  if (progress_.position.applied < replica_.foldable_index()) {
    OnFoldable();
  } else if (entries() > 0) {
    woken.SetAt(replica_.clock().Now() + kIndexSweepCheck, false);
  }
  co_await woken;
  wake_ = nullptr;
}

// Two logs that have the same term at one index are equal up to there, as Raft guarantees.
AsyncStatus KeyIndex::OpenRows() {
  rows_.reset();
  sweep_.reset();
  const storage::PartitionLog& log = replica_.log();
  for (;; discard_stored_ = true) {
    const Future<absl::StatusOr<OpenedIndex>> loaded(replica_.shard());
    store_->WithStore([group = replica_.group(), discard = discard_stored_,
                       compacted = log.compacted_through(),
                       set = loaded.Setter()](IndexStore::Opened store) {
      set(OpenIndex(std::move(store), group, discard, compacted));
    });
    VARVE_CO_ASSIGN_OR_RETURN(const OpenedIndex opened, co_await loaded);
    const storage::FoldPosition position = opened.state.progress.position;
    if (opened.was_stored && log.TermAt(position.applied) != position.term) continue;
    if (!opened.was_stored && log.end().next_offset > log.start().offset &&
        !std::exchange(building_, true))
      replica_.events().Emit(
          Event(kIndexBuilding, "it has no index that fits its log").Partition(replica_.group()));
    writer_ = opened.writer;
    rows_ = opened.state.rows;
    progress_ = opened.state.progress;
    untidy_ = opened.state.untidy;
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
  const Future<absl::StatusOr<WriterState>> written(replica_.shard());
  store_->writer().Post([write = std::move(write), writer = writer_,
                         log_start = replica_.log().start().offset, set = written.Setter()] {
    writer->Trim(log_start);
    const absl::Status status = write(*writer);
    set(status.ok() ? absl::StatusOr<WriterState>(WriterState(*writer)) : status);
  });
  VARVE_CO_ASSIGN_OR_RETURN(WriterState state, co_await written);
  rows_ = std::move(state.rows);
  progress_ = state.progress;
  untidy_ = state.untidy;
  co_return absl::OkStatus();
}

AsyncStatus KeyIndex::AddEntries(Index through) {
  const Index from = std::max(progress_.position.applied + 1, replica_.log().start().index);
  VARVE_CO_ASSIGN_OR_RETURN(Chunk chunk, co_await ReadChunk(from, std::max(from, through)));
  if (chunk.entries.empty()) co_return absl::OkStatus();
  auto add = [chunk = std::move(chunk)](IndexWriter& writer) -> absl::Status {
    VARVE_ASSIGN_OR_RETURN(std::vector<IndexRow> rows,
                           IndexRowsOf(chunk.entries, writer.progress().next_offset));
    const EntryHeader& last = chunk.entries.back().header;
    return writer.Add(std::move(rows), {last.last_index, last.term}, last.next_offset());
  };
  co_return co_await WriteRows(std::move(add));
}

// Compaction has read the same entries, so a sweep adds a constant cost to each record.
AsyncStatus KeyIndex::ContinueSweep() {
  const storage::PartitionLog& log = replica_.log();
  if (const Index compacted = log.compacted_through();
      !sweep_ && compacted > progress_.compacted_through && compacted <= progress_.position.applied)
    sweep_ = Sweep{compacted, log.start().index};
  if (!sweep_) co_return absl::OkStatus();
  if (sweep_->next > sweep_->through) {
    auto replace = [done = *std::exchange(sweep_, std::nullopt)](IndexWriter& writer) {
      return writer.ReplaceWithKept(done.end, done.through);
    };
    co_return co_await WriteRows(replace);
  }
  VARVE_CO_ASSIGN_OR_RETURN(Chunk chunk, co_await ReadChunk(sweep_->next, sweep_->through));
  if (chunk.entries.empty()) {
    sweep_->next = log.start().index;
    co_return absl::OkStatus();
  }
  sweep_->next = chunk.entries.back().header.last_index + 1;
  sweep_->end = chunk.entries.back().header.next_offset();
  auto keep = [chunk = std::move(chunk),
               from = log.start().offset](IndexWriter& writer) -> absl::Status {
    VARVE_ASSIGN_OR_RETURN(std::vector<IndexRow> rows, IndexRowsOf(chunk.entries, from));
    return writer.AddKept(std::move(rows));
  };
  co_return co_await WriteRows(std::move(keep));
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
