// The requests and replies of Rebalance and PinPartitions. The fields mean what
// proto/varve/v1/cluster.proto says of their namesakes.
#ifndef VARVE_SERVER_API_REBALANCE_MESSAGES_H_
#define VARVE_SERVER_API_REBALANCE_MESSAGES_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "common/base/types.h"

namespace varve::server {

// A reply lists at most this many moves, and as many pinned partitions.
inline constexpr size_t kMaxListedMoves = 1000;

// In order of urgency.
enum class MoveReason : uint8_t { kDeadBroker, kLeaving, kRack, kDisk, kBalance, kOther };

enum class RebalanceAction : uint8_t { kStart, kPause, kResume, kCancel };

struct RebalanceRequest {
  bool dry_run = false;
  std::vector<std::string> required_features;
  RebalanceAction action = RebalanceAction::kStart;
  std::optional<uint64_t> rate = {};
  std::optional<uint32_t> max_disk_use = {};
  // Whether it changes what the metadata stores.
  [[nodiscard]] bool controls() const {
    return action != RebalanceAction::kStart || rate || max_disk_use;
  }
};

struct ReplicaMove {
  std::string topic;
  PartitionId partition;
  std::vector<NodeId> from;
  std::vector<NodeId> to;
  MoveReason reason = MoveReason::kOther;
  bool active = false;
  uint64_t bytes = 0;
  uint64_t copied_bytes = 0;
};

struct BrokerBalance {
  NodeId node;
  std::string rack;
  std::string_view state;  // a literal
  uint64_t replicas = 0;
  uint64_t planned_replicas = 0;
  uint64_t leaders = 0;
  uint64_t disk_total_bytes = 0;
  uint64_t disk_used_bytes = 0;
  uint64_t planned_disk_used_bytes = 0;
  uint64_t leader_bytes_per_second = 0;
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
  bool paused = false;
  uint64_t rate = 0;
  uint32_t max_disk_use = 0;
  uint64_t remaining_bytes = 0;
  uint64_t copied_bytes = 0;
  std::optional<uint64_t> remaining_seconds;
  uint64_t waiting_repairs = 0;
  std::vector<std::string> obstacles;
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
