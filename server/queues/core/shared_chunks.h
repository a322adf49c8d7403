// SharedChunks: the messages that several queues of a partition have, stored once.
#ifndef VARVE_SERVER_QUEUES_CORE_SHARED_CHUNKS_H_
#define VARVE_SERVER_QUEUES_CORE_SHARED_CHUNKS_H_

#include <algorithm>
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "server/queues/core/chunk.h"
#include "server/queues/core/chunk_cache.h"

namespace varve::server::queues {

// A shared chunk has messages that went to the same queues in one step. The chunks of those queues
// refer to it, and it is deleted when the last of them is.
//
// Only recent reference counts are in memory. A change of any other count is stored in the step
// that causes it, and is added to the count once that has been read.
class SharedChunks {
 public:
  SharedChunks(Step& step, ChunkCache& cache) : step_(step), cache_(cache) {}
  absl::Status Restore(const Row& row);

  // Stores the message of a publish that has an audience.
  SharedPlace Store(const pb::QueuePublish& publish);
  // Whether a chunk of this step may still refer to a place that Store has returned.
  [[nodiscard]] bool Has(const SharedPlace& place) const {
    return place.chunk > rewritten_ && counts_.contains(place.chunk);
  }
  // Messages were erased from this shared chunk, so it must get no new reference.
  void NoteRewritten(uint64_t number) { rewritten_ = std::max(rewritten_, number); }
  // As ChunkBuilder::Finish. It counts the reference if the chunk has one.
  std::string Finish(ChunkBuilder& builder, pb::QueueChunkIndex* index);
  // A chunk that refers to this shared chunk is deleted in this step. 0 is ignored.
  void Release(uint64_t number);
  // The numbers that Release got since the last call.
  std::vector<uint64_t> TakeReleased() { return std::exchange(released_, {}); }
  // Whether the stored reference count is out of date.
  [[nodiscard]] bool HasChange(uint64_t number) const { return changes_.contains(number); }

  [[nodiscard]] bool has_work() const { return !changes_.empty(); }
  void PlanReads(std::vector<StoreRead>* reads);
  // Ends the step, after every queue has been saved.
  void Save();
  [[nodiscard]] uint64_t stored_bytes() const { return totals_.stored_bytes(); }

 private:
  struct Count {
    int64_t references = 0;  // as stored; 0 for a chunk of this step
    uint32_t message_bytes = 0;
  };
  struct Change {
    int64_t references = 0;
    bool stored = false;
  };
  // Messages share a chunk only if they will leave their queues together.
  using Audience = std::pair<uint64_t, uint32_t>;  // with the priority

  void Seal(uint64_t number);
  void AddReferences(uint64_t number, int64_t references);
  void SaveChange(uint64_t number);
  void Free(uint64_t number, const Count& count);

  Step& step_;
  ChunkCache& cache_;
  pb::QueueSharedTotalsValue totals_;
  bool totals_changed_ = false;
  std::map<uint64_t, ChunkBuilder> unsealed_;
  std::map<Audience, uint64_t> newest_;  // of this step
  std::map<uint64_t, Count> counts_;
  std::map<uint64_t, Change> changes_;
  std::set<uint64_t> touched_;  // changes of this step
  std::set<uint64_t> read_;     // earlier changes whose counts have been read
  std::vector<uint64_t> released_;
  uint64_t rewritten_ = 0;  // the highest such number
};

}  // namespace varve::server::queues

#endif  // VARVE_SERVER_QUEUES_CORE_SHARED_CHUNKS_H_
