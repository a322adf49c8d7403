#include "server/queues/core/chunk_positions.h"

#include <algorithm>
#include <cstdlib>
#include <utility>
#include <vector>

#include "common/base/crc32c.h"
#include "common/base/limits.h"
#include "server/queues/core/stored_keys.h"

namespace varve::server::queues {

std::optional<std::string_view> ChunkPositions::Position::ValueIn(std::string_view bytes,
                                                                  std::string_view key) const {
  if (bytes.size() != length || !bytes.starts_with(key) || Crc32c(bytes) != checksum)
    return std::nullopt;
  return bytes.substr(length - value_bytes);
}

bool ChunkPositions::Covers(std::string_view key, size_t value_bytes) {
  constexpr size_t kSmallBytes = 32 * limits::kKiB;
  return IsDelayedKey(key) ||
         (key.starts_with(static_cast<char>(KeyKind::kSharedChunk)) && value_bytes <= kSmallBytes);
}

ChunkPositions::ChunkPositions(size_t memory_bytes)
    : capacity_(std::clamp<size_t>(memory_bytes / (16 * limits::kKiB), 16'384, 262'144)) {}

void ChunkPositions::Add(Offset offset, uint64_t in_file, std::string_view bytes,
                         size_t value_bytes) {
  positions_[offset] = {in_file, static_cast<uint32_t>(bytes.size()),
                        static_cast<uint32_t>(value_bytes), Crc32c(bytes),
                        IsDelayedKey(bytes) ? DueTimeIn(bytes) : 0};
  if (positions_.size() > capacity_) Evict();
}

std::optional<ChunkPositions::Position> ChunkPositions::Take(Offset offset, std::string_view key) {
  if (IsDelayedKey(key)) wanted_due_ms_ = DueTimeIn(key);
  const auto found = positions_.find(offset);
  if (found == positions_.end()) return std::nullopt;
  const Position position = found->second;
  positions_.erase(found);
  return position;
}

// Drops the quarter whose due times are farthest away. Those far in the past are of messages that
// are gone.
void ChunkPositions::Evict() {
  std::vector<std::pair<int64_t, Offset>> by_distance;
  by_distance.reserve(positions_.size());
  for (const auto& [offset, position] : positions_)
    by_distance.emplace_back(std::abs(position.due_ms - wanted_due_ms_), offset);
  const auto kept_end = by_distance.end() - std::ssize(by_distance) / 4;
  std::nth_element(by_distance.begin(), kept_end, by_distance.end());
  for (auto at = kept_end; at != by_distance.end(); ++at) positions_.erase(at->second);
}

}  // namespace varve::server::queues
