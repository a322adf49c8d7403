// A chunk is one record with messages of one queue and priority that were published together.
// If other queues have them too, it has their places in one shared chunk instead of their bytes.
#ifndef VARVE_SERVER_QUEUES_CORE_CHUNK_H_
#define VARVE_SERVER_QUEUES_CORE_CHUNK_H_

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "common/base/limits.h"
#include "common/base/types.h"
#include "server/queues/core/step.h"
#include "varve/state/v1/queue_store.pb.h"

namespace varve::server::queues {

// A chunk stays in the log until its last message is gone, which is why chunks are small. A larger
// message has a chunk of its own.
inline constexpr size_t kMaxChunkMessages = 64;
inline constexpr size_t kMaxChunkBytes = 64 * limits::kKiB;
// An estimate of what a message takes in the log besides itself.
inline constexpr size_t kMessageOverheadBytes = 64;

// A message's id is its priority, in the highest byte, and its number within that priority.
inline constexpr int kPriorityShift = 56;
inline uint32_t PriorityOf(uint64_t id) { return static_cast<uint32_t>(id >> kPriorityShift); }

// Everything about a stored message except its bytes.
struct MessageRef {
  uint64_t id = 0;
  uint64_t chunk = 0;  // the id of the chunk's last message
  int64_t enqueued_ms = 0;
  int64_t expires_ms = kNever;
  uint64_t shared = 0;    // the shared chunk that has its bytes, if any
  uint32_t position = 0;  // within the value that has its bytes
  uint32_t size = 0;
  uint32_t body_bytes = 0;
  uint32_t chunk_bytes = 0;    // of the messages in that value
  uint32_t normal_before = 0;  // as in QueueChunkIndex, while the message is in its lane
};

// Where a message's bytes are if several queues have it.
struct SharedPlace {
  uint64_t chunk = 0;  // 0: nowhere
  uint32_t position = 0;
  uint32_t size = 0;
};

// A publish as a queue gets it. `place` is set if the message is for other queues too, and the
// first queue that takes it fills it in.
struct Arrival {
  const pb::QueuePublish& publish;
  SharedPlace* place = nullptr;
};

// A message on its way into a chunk.
struct NewMessage {
  std::string_view bytes;  // empty if it is shared
  uint32_t body_bytes = 0;
  uint32_t priority = 0;
  std::optional<int64_t> ttl_ms;
  std::optional<uint32_t> normal_before = std::nullopt;  // Backlog sets it.
  SharedPlace shared = {};
};

// Builds a chunk's value: the messages, the index, and the size of the index.
class ChunkBuilder {
 public:
  [[nodiscard]] bool empty() const { return index_.sizes().empty(); }
  [[nodiscard]] size_t message_bytes() const { return bytes_.size(); }
  [[nodiscard]] bool HasRoomFor(const NewMessage& message) const;
  void Add(const NewMessage& message, int64_t now_ms);
  // The shared chunk that the messages are in, or 0.
  [[nodiscard]] uint64_t shared() const { return index_.shared(); }
  void NoteSharedBytes(uint32_t bytes) {
    index_.set_shared_bytes(std::max(index_.shared_bytes(), bytes));
  }
  // Returns the value and moves the index to `index`. The builder is empty afterwards.
  std::string Finish(pb::QueueChunkIndex* index);

 private:
  std::string bytes_;
  pb::QueueChunkIndex index_;
};

// Appends the chunk's messages from `first_id` on to a container of MessageRef.
template <class Container>
void ListMessages(const pb::QueueChunkIndex& index, uint64_t last_id, uint64_t first_id,
                  Container* out) {
  MessageRef message;
  message.chunk = last_id;
  message.id = last_id + 1 - static_cast<uint64_t>(index.sizes_size());
  message.enqueued_ms = index.enqueued_ms();
  for (const uint32_t size : index.sizes()) message.chunk_bytes += size;
  message.shared = index.shared();
  if (message.shared != 0) message.chunk_bytes = index.shared_bytes();
  for (int i = 0; i < index.sizes_size(); ++i, ++message.id) {
    message.position =
        message.shared != 0 ? index.shared_positions(i) : message.position + message.size;
    message.size = index.sizes(i);
    message.body_bytes = index.body_bytes(i);
    const bool expires = i < index.ttl_ms_size() && index.ttl_ms(i) >= 0;
    message.expires_ms = expires ? index.enqueued_ms() + index.ttl_ms(i) : kNever;
    if (i < index.normal_before_size()) message.normal_before = index.normal_before(i);
    if (message.id >= first_id) out->push_back(message);
  }
}

// What the state store keeps of a record: its value, or for a chunk its offset and its index.
absl::StatusOr<std::string> StoredValueOf(std::string_view key, std::string_view value,
                                          Offset offset);
absl::StatusOr<Offset> ChunkOffsetIn(const Row& stored);
// The value of a chunk that has this index and no messages. ChunkOffsetIn must accept `stored`.
std::string ChunkWithoutBytes(const Row& stored);
absl::StatusOr<pb::QueueChunkIndex> ChunkIndexIn(const Row& stored);

}  // namespace varve::server::queues

#endif  // VARVE_SERVER_QUEUES_CORE_CHUNK_H_
