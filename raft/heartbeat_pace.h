// The pace of node heartbeats, by the size of the cluster.
#ifndef VARVE_RAFT_HEARTBEAT_PACE_H_
#define VARVE_RAFT_HEARTBEAT_PACE_H_

#include <algorithm>
#include <cstddef>
#include <cstdint>

namespace varve::raft {

// Every node sends heartbeats to every other, so their number grows with the square of the nodes.
// A node with this many peers multiplies the interval, and every timeout on it, by the result.
constexpr int64_t HeartbeatStretch(size_t peers) {
  return std::clamp<int64_t>(static_cast<int64_t>(peers + 1) / 4 - 2, 1, 8);
}

}  // namespace varve::raft

#endif  // VARVE_RAFT_HEARTBEAT_PACE_H_
