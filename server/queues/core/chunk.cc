#include "server/queues/core/chunk.h"

#include <utility>

#include "common/base/bytes.h"
#include "server/queues/core/stored_keys.h"

namespace varve::server::queues {

bool ChunkBuilder::HasRoomFor(const NewMessage& message) const {
  return empty() || (static_cast<size_t>(index_.sizes_size()) < kMaxChunkMessages &&
                     message.shared.chunk == shared() &&
                     bytes_.size() + message.bytes.size() <= kMaxChunkBytes);
}

void ChunkBuilder::Add(const NewMessage& message, int64_t now_ms) {
  if (message.ttl_ms) {
    index_.mutable_ttl_ms()->Resize(index_.sizes_size(), -1);
    index_.add_ttl_ms(*message.ttl_ms);
  }
  if (message.normal_before) index_.add_normal_before(*message.normal_before);
  index_.set_enqueued_ms(now_ms);
  index_.set_priority(message.priority);
  index_.add_body_bytes(message.body_bytes);
  if (message.shared.chunk == 0) {
    index_.add_sizes(static_cast<uint32_t>(message.bytes.size()));
    bytes_.append(message.bytes);
    return;
  }
  index_.add_sizes(message.shared.size);
  index_.set_shared(message.shared.chunk);
  index_.add_shared_positions(message.shared.position);
  NoteSharedBytes(message.shared.position + message.shared.size);
}

std::string ChunkBuilder::Finish(pb::QueueChunkIndex* index) {
  const size_t messages_end = bytes_.size();
  index_.AppendToString(&bytes_);
  ByteWriter(&bytes_).Put(static_cast<uint32_t>(bytes_.size() - messages_end));
  *index = std::exchange(index_, {});
  return std::exchange(bytes_, {});
}

absl::StatusOr<std::string> StoredValueOf(std::string_view key, std::string_view value,
                                          Offset offset) {
  if (!IsChunkKey(key)) return std::string(value);
  if (value.size() < sizeof(uint32_t)) return BadRecord(key);
  const size_t index_end = value.size() - sizeof(uint32_t);
  const size_t index_bytes = LoadLittle<uint32_t>(value.data() + index_end);
  if (index_bytes > index_end) return BadRecord(key);
  std::string stored;
  ByteWriter writer(&stored);
  writer.Put(offset.value());
  writer.PutBytes(value.substr(index_end - index_bytes, index_bytes));
  return stored;
}

absl::StatusOr<Offset> ChunkOffsetIn(const Row& stored) {
  if (stored.value.size() < sizeof(int64_t)) return BadRecord(stored.key);
  return Offset{LoadLittle<int64_t>(stored.value.data())};
}

std::string ChunkWithoutBytes(const Row& stored) {
  std::string value = stored.value.substr(sizeof(int64_t));
  const auto index_bytes = static_cast<uint32_t>(value.size());
  ByteWriter(&value).Put(index_bytes);
  return value;
}

absl::StatusOr<pb::QueueChunkIndex> ChunkIndexIn(const Row& stored) {
  pb::QueueChunkIndex index;
  const bool parsed = stored.value.size() >= sizeof(int64_t) &&
                      index.ParseFromArray(stored.value.data() + sizeof(int64_t),
                                           static_cast<int>(stored.value.size() - sizeof(int64_t)));
  if (!parsed || index.sizes().empty() || index.sizes_size() != index.body_bytes_size() ||
      (index.shared() != 0 && index.sizes_size() != index.shared_positions_size()))
    return BadRecord(stored.key);
  return index;
}

}  // namespace varve::server::queues
