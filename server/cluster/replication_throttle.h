// ReplicationThrottle: the limits on the rate at which moves copy partitions: Kafka's throttles,
// and the rate and the pause of rebalancing.
#ifndef VARVE_SERVER_CLUSTER_REPLICATION_THROTTLE_H_
#define VARVE_SERVER_CLUSTER_REPLICATION_THROTTLE_H_

#include <functional>
#include <map>
#include <mutex>
#include <optional>
#include <utility>
#include "common/env/clock.h"
#include "common/env/executor.h"
#include "server/cluster/broker_settings.h"

namespace varve::server {

class Catalogue;
class ClusterView;

// Divides each broker's rates evenly among the throttled copies that it sends or receives. Every
// broker derives the same shares from the metadata, so either end of a copy can enforce the limits
// of both. Thread-safe; the view, the clock and the catalogue must outlive it.
class ReplicationThrottle {
 public:
  // The filling of the replica that a move adds on a node.
  using Copy = std::pair<GroupId, NodeId>;

  ReplicationThrottle(const Catalogue& catalogue, const ClusterView& view, const Clock& clock)
      : catalogue_(catalogue), view_(view), clock_(clock) {}
  [[nodiscard]] BrokerSettings& settings() { return settings_; }
  [[nodiscard]] const Catalogue& catalogue() const { return catalogue_; }

  // In bytes per second; absent if the copy is not throttled.
  std::optional<double> RateOf(Copy copy);
  // Runs `then` on `shard` after the time that the copy may take for `bytes`, or within the call if
  // it is not throttled. The wait follows changes of the rate, and is dropped once `wanted` is
  // false.
  void Await(Copy copy, double bytes, Executor& shard, std::function<bool()> wanted, Task then);

 private:
  void ComputeShares();

  const Catalogue& catalogue_;
  const ClusterView& view_;
  const Clock& clock_;
  BrokerSettings settings_;
  std::mutex mutex_;                         // guards what follows
  std::pair<Index, uint64_t> computed_for_;  // the versions of the catalogue and the view
  std::map<Copy, double> shares_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_CLUSTER_REPLICATION_THROTTLE_H_
