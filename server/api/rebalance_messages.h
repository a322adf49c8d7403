// The requests and replies of Rebalance and PinPartitions. The fields mean what
// proto/varve/v1/cluster.proto says of their namesakes.
#ifndef VARVE_SERVER_API_REBALANCE_MESSAGES_H_
#define VARVE_SERVER_API_REBALANCE_MESSAGES_H_

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "common/base/types.h"

namespace varve::server {

// A reply lists at most this many moves, and as many pinned partitions.
inline constexpr size_t kMaxListedMoves = 1000;

// In order of urgency.
enum class MoveReason : uint8_t { kDeadBroker, kRack, kBalance, kOther };

struct RebalanceRequest {
  bool dry_run = false;
  std::vector<std::string> required_features;
};

struct ReplicaMove {
  std::string topic;
  PartitionId partition;
  std::vector<NodeId> from;
  std::vector<NodeId> to;
  MoveReason reason = MoveReason::kOther;
  bool active = false;
};

struct BrokerBalance {
  NodeId node;
  std::string rack;
  std::string_view state;  // a literal
  uint64_t replicas = 0;
  uint64_t planned_replicas = 0;
  uint64_t leaders = 0;
};

struct PinnedPartition {
  std::string topic;
  PartitionId partition;
};

struct RebalanceReply {
  bool automatic = false;
  bool running = false;
  uint64_t active_moves = 0;
  uint64_t planned_moves = 0;
  uint64_t pinned_partitions = 0;
  std::vector<BrokerBalance> brokers;
  std::vector<ReplicaMove> moves;
  std::vector<PinnedPartition> pinned;
};

struct PinPartitionsRequest {
  std::string topic;
  std::vector<PartitionId> partitions;  // empty: all
  bool release = false;
  std::vector<std::string> required_features;
};
struct PinPartitionsReply {
  uint32_t changed = 0;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_API_REBALANCE_MESSAGES_H_
