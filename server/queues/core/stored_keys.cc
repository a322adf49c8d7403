#include "server/queues/core/stored_keys.h"

#include "common/base/bytes.h"

namespace varve::server::queues {

std::string WithNumber(std::string key, uint64_t number) {
  AppendBig(&key, number);
  return key;
}

uint64_t NumberAt(std::string_view key, size_t position) {
  return key.size() < position + kKeyNumberBytes ? 0 : LoadBig<uint64_t>(key.data() + position);
}

std::string Key(KeyKind kind) { return {static_cast<char>(kind)}; }

std::string Key(KeyKind kind, uint64_t first) { return WithNumber(Key(kind), first); }

std::string Key(KeyKind kind, uint64_t first, uint64_t second) {
  return WithNumber(Key(kind, first), second);
}

std::string BacklogKey(uint64_t queue, BacklogKind kind) {
  return Key(KeyKind::kBacklog, queue) + static_cast<char>(kind);
}

std::string ChunkKey(uint64_t queue, uint64_t last_id) {
  return WithNumber(BacklogKey(queue, BacklogKind::kChunk), last_id);
}

bool IsChunkKey(std::string_view key) {
  if (key.starts_with(static_cast<char>(KeyKind::kSharedChunk))) return true;
  if (key.size() <= kBacklogPrefixBytes || key[0] != static_cast<char>(KeyKind::kBacklog))
    return false;
  const auto kind = static_cast<BacklogKind>(key[kBacklogPrefixBytes - 1]);
  return kind == BacklogKind::kChunk || kind == BacklogKind::kDelayed;
}

bool IsDelayedKey(std::string_view key) {
  return key.size() > kBacklogPrefixBytes && key[0] == static_cast<char>(KeyKind::kBacklog) &&
         key[kBacklogPrefixBytes - 1] == static_cast<char>(BacklogKind::kDelayed);
}

int64_t DueTimeIn(std::string_view key) {
  return static_cast<int64_t>(NumberAt(key, kBacklogPrefixBytes + kKeyNumberBytes));
}

}  // namespace varve::server::queues
