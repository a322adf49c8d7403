// ChunkPositions: where delayed messages lie in the files of a log.
#ifndef VARVE_SERVER_QUEUES_CORE_CHUNK_POSITIONS_H_
#define VARVE_SERVER_QUEUES_CORE_CHUNK_POSITIONS_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string_view>

#include "absl/container/btree_map.h"
#include "common/base/types.h"

namespace varve::server::queues {

// Messages with individual delays leave a batch one by one. The first read of the batch notes the
// others here, so that each of them costs only its own bytes. A position may be out of date.
class ChunkPositions {
 public:
  // Of a record, from the start of its key to the end of its value.
  struct Position {
    uint64_t in_file = 0;
    uint32_t length = 0;
    uint32_t value_bytes = 0;
    uint32_t checksum = 0;
    int64_t due_ms = 0;  // 0 for a shared chunk

    // The record's value, if `bytes` are still the ones that were noted for `key`.
    [[nodiscard]] std::optional<std::string_view> ValueIn(std::string_view bytes,
                                                          std::string_view key) const;
  };

  // Whether the record may hold a delayed message. One for several queues is a small shared chunk.
  static bool Covers(std::string_view key, size_t value_bytes);

  // Keeps at most 16,384 to 262,144 positions, depending on the broker's memory.
  explicit ChunkPositions(size_t memory_bytes);

  // `bytes` begin with the record's key and end with its value.
  void Add(Offset offset, uint64_t in_file, std::string_view bytes, size_t value_bytes);
  // Returns the position of a chunk that is wanted now, and forgets it.
  std::optional<Position> Take(Offset offset, std::string_view key);

 private:
  void Evict();

  const size_t capacity_;
  absl::btree_map<Offset, Position> positions_;
  int64_t wanted_due_ms_ = 0;  // of the last delayed message that was wanted
};

}  // namespace varve::server::queues

#endif  // VARVE_SERVER_QUEUES_CORE_CHUNK_POSITIONS_H_
