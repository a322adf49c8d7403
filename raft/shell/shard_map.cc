#include "raft/shell/shard_map.h"

#include <algorithm>
#include <cstdint>

namespace varve::raft {
namespace {

// The smallest number from `shards` and from 11 on that shares no factor with any count of up to
// ten brokers. Ids at such a distance then take all its remainders in turn.
uint64_t CycleFor(size_t shards) {
  uint64_t cycle = std::max<uint64_t>(shards, 11);
  while (cycle % 2 == 0 || cycle % 3 == 0 || cycle % 5 == 0 || cycle % 7 == 0) ++cycle;
  return cycle;
}

}  // namespace

size_t ShardOfGroup(GroupId group, size_t shards) {
  if (group < kFirstTopicGroup) return group.value() % shards;
  const uint64_t cycle = CycleFor(shards);
  const uint64_t place = group.value() % cycle;
  if (place < cycle - cycle % shards) return place % shards;
  // The places that are left over go to other shards in each cycle. Multiples of the golden ratio
  // spread them evenly, also if only every nth cycle counts.
  const uint64_t fraction = static_cast<uint32_t>(group.value() / cycle * 0x9e3779b9);
  return (place + (fraction * shards >> 32)) % shards;
}

}  // namespace varve::raft
