// ChunkEraser: removes messages that are gone from chunks that other messages keep stored.
#ifndef VARVE_SERVER_QUEUES_CORE_CHUNK_ERASER_H_
#define VARVE_SERVER_QUEUES_CORE_CHUNK_ERASER_H_

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "absl/functional/function_ref.h"
#include "server/queues/core/chunk.h"
#include "server/queues/core/chunk_cache.h"
#include "server/queues/core/shared_chunks.h"
#include "server/queues/core/step.h"

namespace varve::server::queues {

// Writes such a chunk again with zeros in place of those messages, so that positions and the index
// stay valid. It stores nothing else: the queues of a new leader report their chunks again.
class ChunkEraser {
 public:
  // Most chunks are deleted within this time, and are never rewritten.
  static constexpr Nanos kDelay = 10 * kSecond;
  // A round rewrites about so many bytes, and the next one begins after the pause.
  static constexpr size_t kRoundBytes = 256 * limits::kKiB;
  static constexpr Nanos kRoundPause = 250 * kMillisecond;

  // Appends the messages that a chunk of a queue still has. Returns false if they are not known.
  using ListKept =
      absl::FunctionRef<bool(uint64_t queue, uint64_t chunk, std::vector<MessageRef>*)>;

  ChunkEraser(Step& step, ChunkCache& cache, SharedChunks& shared)
      : step_(step), cache_(cache), shared_(shared) {}

  // The chunk of this message may have lost messages, and stays.
  void Note(uint64_t queue, const MessageRef& message);
  // Reports a chunk that never had some messages of its shared chunk, because its queue refused
  // them. Other chunks are ignored.
  void NoteIfPartial(uint64_t queue, const pb::QueueChunkIndex& index, uint64_t last_id);
  // The chunk of this message is deleted.
  void Forget(uint64_t queue, const MessageRef& message);
  // Ends the step, after the shared chunks have been saved.
  void EndStep();

  void PlanReads(std::vector<StoreRead>* reads);
  // Must run first in a step, because it compares the queues with the stored reference counts.
  void Advance(ListKept list_kept, bool has_room);
  void OnChunksFetched() { awaits_chunks_ = false; }

  [[nodiscard]] bool awaits_chunks() const { return awaits_chunks_; }
  [[nodiscard]] bool has_work() const { return !round_.empty() && !awaits_chunks_; }
  [[nodiscard]] std::optional<MonoTime> NextDeadline() const;

 private:
  // A queue and the last id of its chunk, or 0 and the number of a shared chunk.
  using ChunkId = std::pair<uint64_t, uint64_t>;
  struct Candidate {
    std::set<ChunkId> users;  // the reported chunks of queues whose bytes it has
    uint32_t bytes = 0;
    int64_t references = 1;  // of a shared chunk, as last read
    std::optional<MonoTime> due;
  };
  enum class Outcome { kDone, kNeedsChunk, kLater };

  static ChunkId IdOf(uint64_t queue, const MessageRef& message);
  void Arm(ChunkId id);
  void Remove(ChunkId id);
  Outcome Examine(ChunkId id, Candidate& candidate, ListKept list_kept);
  Outcome Rewrite(ChunkId id, uint32_t bytes, const std::vector<MessageRef>& kept);
  void PlanIndexReads(const Candidate& candidate, std::vector<StoreRead>* reads);

  Step& step_;
  ChunkCache& cache_;
  SharedChunks& shared_;
  std::map<ChunkId, Candidate> candidates_;
  std::set<std::pair<MonoTime, ChunkId>> timeline_;
  std::set<ChunkId> round_;
  // What the round's users were stored with. A queue knows only the chunks near its head.
  std::map<ChunkId, pb::QueueChunkIndex> indexes_;
  MonoTime next_round_;
  bool planned_ = false;  // The reads of this cycle include the round's reference counts.
  bool awaits_chunks_ = false;
};

}  // namespace varve::server::queues

#endif  // VARVE_SERVER_QUEUES_CORE_CHUNK_ERASER_H_
