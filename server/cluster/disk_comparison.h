// DiskComparison: finds the brokers that would lead better while this broker's disk stalls.
#ifndef VARVE_SERVER_CLUSTER_DISK_COMPARISON_H_
#define VARVE_SERVER_CLUSTER_DISK_COMPARISON_H_

#include <cstdint>
#include <map>
#include <set>

#include "common/base/types.h"

namespace varve::server {

// When all disks are slow, handing leadership over would only add elections. Pure; not thread-safe.
class DiskComparison {
 public:
  void NotePeer(NodeId node, uint32_t latency_ms) { latencies_ms_[node] = latency_ms; }
  void ForgetPeer(NodeId node) { latencies_ms_.erase(node); }
  // Takes the state of this broker's disk. Returns whether `faster` has changed.
  bool Update(bool stalled, uint32_t latency_ms);
  // The live brokers with much faster disks. A broker is added only during a stall, and stays while
  // the latency here is high, so that leadership does not return between two stalls.
  [[nodiscard]] const std::set<NodeId>& faster() const { return faster_; }

 private:
  std::map<NodeId, uint32_t> latencies_ms_;
  std::set<NodeId> faster_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_CLUSTER_DISK_COMPARISON_H_
