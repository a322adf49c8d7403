// Which shard runs a group.
#ifndef VARVE_RAFT_SHELL_SHARD_MAP_H_
#define VARVE_RAFT_SHELL_SHARD_MAP_H_

#include <cstddef>

#include "common/base/types.h"

namespace varve::raft {

// Spreads both the groups of a topic, whose ids follow each other, and those that one of n brokers
// leads, whose ids are n apart. The remainder of the id would put those of three brokers on a third
// of 12 shards, and a hash would leave some shards empty and give others three.
//
// The few internal groups do take the remainder, so that 16 of a kind use 16 shards. The result is
// never stored or sent.
[[nodiscard]] size_t ShardOfGroup(GroupId group, size_t shards);

}  // namespace varve::raft

#endif  // VARVE_RAFT_SHELL_SHARD_MAP_H_
