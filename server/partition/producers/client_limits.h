// ClientLimits: what the partitions of one broker share about the state that clients leave in them.
#ifndef VARVE_SERVER_PARTITION_PRODUCERS_CLIENT_LIMITS_H_
#define VARVE_SERVER_PARTITION_PRODUCERS_CLIENT_LIMITS_H_

#include <atomic>
#include <cstddef>
#include <functional>
#include <string>
#include <utility>

#include "common/base/types.h"
#include "common/env/clock.h"

namespace varve::server {

// A partition always admits this many producers. With more, it forgets idle ones early.
inline constexpr size_t kUsualProducersPerPartition = 20'000;
// This many fit into a saved state, even with five remembered batches each.
inline constexpr size_t kMaxProducersPerPartition = 1'200'000;
// A producer may still repeat a batch for this long, so it is not forgotten early before.
inline constexpr Nanos kProducerRetryWindow = 900 * kSecond;
// The memory for one record in RecentKeys: a node of its map and an element of its queue.
inline constexpr size_t kRecentKeyBytes = 80;

struct ClientLimitOptions {
  size_t max_producers = kMaxProducersPerPartition;  // summed over the broker's replicas
  // For the log, at a limited rate: a limit has refused a request. Called on a shard.
  std::function<void(GroupId partition, const std::string& cause)> report_reached;
  // The records whose keys are remembered for conditions, on the broker and in one partition.
  size_t max_recent_keys = 400'000;
  size_t max_recent_keys_per_partition = 65'536;
};

// Thread-safe.
struct ClientLimits {
  explicit ClientLimits(ClientLimitOptions given = {}) : options(std::move(given)) {}

  const ClientLimitOptions options;
  std::atomic<Nanos> producer_expiration{7 * 86'400 * kSecond};  // producers.id_expiration
  std::atomic<size_t> producers{0};  // that the broker's replicas remember
  std::atomic<size_t> recent_keys{0};
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_PRODUCERS_CLIENT_LIMITS_H_
