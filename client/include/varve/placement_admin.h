// PlacementAdmin: rebalancing, pinned partitions and racks.
#ifndef VARVE_PLACEMENT_ADMIN_H_
#define VARVE_PLACEMENT_ADMIN_H_

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "varve/api.h"
#include "varve/client.h"
#include "varve/reader.h"
#include "varve/status.h"

namespace varve {
inline namespace v0 {

// What the cluster's metadata records about a broker, so it is known even if the broker is down.
struct BrokerRegistration {
  uint32_t node = 0;
  std::string rack;                // empty: none
  uint32_t max_feature_level = 1;  // the highest that its version supports
};

// The replicas of one partition before and after a move.
struct PartitionMove {
  TopicPartition partition;
  std::vector<uint32_t> from_nodes;
  std::vector<uint32_t> to_nodes;
  // "dead_broker", "rack" or "balance". "other": an operator or an earlier controller started it.
  std::string reason;
  bool active = false;  // it is in progress; false: it is planned
};

// The counts leave out the internal topics.
struct BrokerShare {
  uint32_t node = 0;
  std::string rack;
  std::string state;              // "live", "down", "dead" or "leaving"
  uint64_t replicas = 0;          // once the moves in progress are complete
  uint64_t planned_replicas = 0;  // once the planned moves are complete too
  uint64_t leaders = 0;
};

struct RebalanceStatus {
  bool automatic = false;  // the controller's setting rebalance.auto
  bool running = false;    // the controller starts planned moves, automatically or on request
  uint64_t active_moves = 0;
  uint64_t planned_moves = 0;
  uint64_t pinned_partitions = 0;
  std::vector<BrokerShare> brokers;    // in order of node
  std::vector<PartitionMove> moves;    // the active ones first; at most 1,000
  std::vector<TopicPartition> pinned;  // at most 1,000
};

// Thread-safe. Each call blocks for at most ClientOptions::request_timeout, and fails with
// INVALID_REQUEST in a callback of its Client. All calls but ListBrokers fail with
// UNSUPPORTED_FEATURE below feature level 5.
class VARVE_API PlacementAdmin {
 public:
  explicit PlacementAdmin(const Client& client);

  // In order of node.
  Result<std::vector<BrokerRegistration>> ListBrokers();

  // The plan and its progress. Changes nothing.
  Result<RebalanceStatus> DescribeRebalance();
  // Has the controller carry out the plan, even if rebalance.auto is off. Returns at once. A new
  // controller does not know of the request.
  Result<RebalanceStatus> StartRebalance();

  // Keeps rebalancing away from these partitions, or from all of the topic if none are given.
  // Returns how many were not pinned before. UNKNOWN_TOPIC, UNKNOWN_PARTITION.
  Result<uint32_t> PinPartitions(std::string_view topic,
                                 const std::vector<uint32_t>& partitions = {});
  // The opposite. Returns how many were pinned before.
  Result<uint32_t> ReleasePartitions(std::string_view topic,
                                     const std::vector<uint32_t>& partitions = {});

 private:
  std::shared_ptr<client::ClientCore> core_;
};

}  // namespace v0
}  // namespace varve

#endif  // VARVE_PLACEMENT_ADMIN_H_
