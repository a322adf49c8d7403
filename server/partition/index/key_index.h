// KeyIndex: keeps one replica's index of keys up to date with its log.
#ifndef VARVE_SERVER_PARTITION_INDEX_KEY_INDEX_H_
#define VARVE_SERVER_PARTITION_INDEX_KEY_INDEX_H_

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "common/env/await.h"
#include "server/partition/index/index_rows.h"
#include "server/partition/index/index_store.h"
#include "server/partition/index/index_writer.h"
#include "server/partition/log/local_replica.h"
#include "server/partition/log/shard_timer.h"

namespace varve::server {

// It follows the committed entries in the background, so no append waits for it. It continues from
// the stored rows if they belong to this log, and otherwise builds them again. Confined to the
// shard; the store's executor does the writing.
class KeyIndex {
 public:
  KeyIndex(const LocalReplica& replica, std::shared_ptr<IndexStore> store)
      : replica_(replica), store_(std::move(store)), delay_(replica.shard(), replica.clock()) {}

  // It begins disabled. Disabling it removes the rows.
  void SetEnabled(bool enabled);
  // Call it when more entries are committed and durable here.
  void OnFoldable();
  // Call it when a snapshot has replaced the log.
  void OnLogReplaced();
  // Call it when a read of the rows has failed. The store is then opened again.
  void OnRowsUnreadable(const absl::Status& why);
  void Stop();

  // Returns the rows once they cover the log up to `entry`. At `give_up` it fails with
  // OFFSET_NOT_AVAILABLE and the cause.
  AsyncOr<IndexRows> AwaitEntry(Index entry, MonoTime give_up);
  // Whether these rows are still in use. Otherwise a read of them may have missed some.
  [[nodiscard]] bool Uses(const IndexRows& rows) const { return rows_ && rows_->HasWriterOf(rows); }

  [[nodiscard]] uint64_t entries() const { return rows_ ? rows_->size() : 0; }
  // The committed offsets that it lacks.
  [[nodiscard]] uint64_t lag() const;

 private:
  struct Chunk {
    std::vector<Entry> entries;  // none: the log start has passed them
    IndexStore::Turn turn;
  };
  // One pass over what compaction has kept, whose rows then replace the older ones.
  struct Sweep {
    Index through;
    Index next;
    Offset end = {};  // of the entries before `next`
  };

  void Restart(Nanos pause);
  void Wake();
  Async<void> Run(Nanos pause);
  // Returns only with an error.
  AsyncStatus Follow();
  AsyncStatus OpenRows();
  Async<void> AwaitWork();
  AsyncOr<Chunk> ReadChunk(Index from, Index through);
  AsyncStatus AddEntries(Index through);
  AsyncStatus ContinueSweep();
  // Runs `write(writer)` on the store's executor, and takes over the rows that result.
  template <class Write>
  AsyncStatus WriteRows(Write write);
  void NoteFailure(const absl::Status& why);
  [[nodiscard]] absl::Status WhyBehind() const;

  const LocalReplica& replica_;
  const std::shared_ptr<IndexStore> store_;
  bool enabled_ = false;
  bool discard_stored_ = false;
  std::shared_ptr<IndexWriter> writer_;  // Only tasks on the store's executor call it.
  // These three are as the writer's last task has left them.
  std::optional<IndexRows> rows_;
  IndexProgress progress_;
  bool untidy_ = false;
  std::optional<Sweep> sweep_;
  absl::Status failure_;  // of the last step
  bool building_ = false;
  std::function<void(bool)> wake_;  // set while it is idle
  ShardTimer delay_;
  std::multimap<Index, std::function<void(bool)>> waiters_;
  Async<void> run_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_INDEX_KEY_INDEX_H_
