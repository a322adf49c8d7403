// PlacementAdmin: rebalancing, maintenance, pinned partitions and racks.
#ifndef VARVE_PLACEMENT_ADMIN_H_
#define VARVE_PLACEMENT_ADMIN_H_

#include <cstdint>
#include <memory>
#include <optional>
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
  bool leaving = false;            // it is being decommissioned or replaced
  bool maintenance = false;        // it gives up its leaderships, and its replicas are not rebuilt
};

// A broker in maintenance. Of two that must not be down together, only the first may stop.
struct MaintenanceReservation {
  uint32_t node = 0;
  uint64_t order = 0;  // the lower number was first; 0: unknown, if begun below feature level 11
};

// The levels are equal if there was nothing to finalize.
struct FinalizedUpgrade {
  uint32_t previous_feature_level = 0;
  uint32_t feature_level = 0;
};

// The replicas of one partition before and after a move.
struct PartitionMove {
  TopicPartition partition;
  std::vector<uint32_t> from_nodes;
  std::vector<uint32_t> to_nodes;
  // "dead_broker", "leaving", "rack", "disk", "balance", or "other", such as an operator's move.
  std::string reason;
  bool active = false;        // it is in progress; false: it is planned
  uint64_t bytes = 0;         // to copy in all, for all of the move's new replicas
  uint64_t copied_bytes = 0;  // of those
};

// The counts leave out the internal topics.
struct BrokerShare {
  uint32_t node = 0;
  std::string rack;
  std::string state;              // "live", "down", "dead", "leaving" or "maintenance"
  uint64_t replicas = 0;          // once the moves in progress are complete
  uint64_t planned_replicas = 0;  // once the planned moves are complete too
  uint64_t leaders = 0;
  // The disk is the file system of the data directory. Its sizes are 0 until the broker reports
  // them.
  uint64_t disk_total_bytes = 0;
  uint64_t disk_used_bytes = 0;
  uint64_t planned_disk_used_bytes = 0;  // once all moves are complete
  uint64_t leader_bytes_per_second = 0;  // written to and read from the partitions that it leads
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
  bool paused = false;
  uint64_t rate = 0;          // as in RebalanceOrder
  uint32_t max_disk_use = 0;  // likewise
  uint64_t remaining_bytes = 0;
  uint64_t copied_bytes = 0;  // since nothing had to move, under this controller
  std::optional<uint64_t> remaining_seconds = {};  // absent while nothing is being copied
  uint64_t waiting_repairs = 0;                    // partitions whose repair waits for disk space
  // Sentences that say what holds up the moves, or keeps the cluster from being balanced.
  std::vector<std::string> obstacles = {};
};

// The cluster's metadata stores a pause and both limits.
struct RebalanceOrder {
  enum class Action {
    kStart,   // carries out the plan, unless a limit is set; it does not end a pause
    kPause,   // no planned move starts, and those in progress stop copying
    kResume,  // ends a pause
    kCancel,  // pauses, and takes the rebalancer's moves in progress back to where they began
  };
  Action action = Action::kStart;
  // The bytes per second that one broker receives for the controller's moves; 0 removes the limit.
  std::optional<uint64_t> rate = {};
  // No move or repair fills a disk beyond this percentage, from 1 to 99; 0 restores the default.
  std::optional<uint32_t> max_disk_use = {};

  [[nodiscard]] bool only_starts() const {
    return action == Action::kStart && !rate && !max_disk_use;
  }
};

// Thread-safe. Each call blocks for at most ClientOptions::request_timeout, and fails with
// INVALID_REQUEST in a callback of its Client.
class VARVE_API PlacementAdmin {
 public:
  explicit PlacementAdmin(const Client& client);

  // In order of node.
  Result<std::vector<BrokerRegistration>> ListBrokers();

  // Returns once it is recorded; the leaderships move afterwards. UNKNOWN_BROKER.
  Status SetMaintenance(uint32_t node, bool on);
  // In order of node. The controller answers, so no acknowledged change is missing.
  Result<std::vector<MaintenanceReservation>> ListMaintenance();

  // Raises the feature level that the setting upgrade.hold has kept, so that the previous version
  // can no longer be put back. UNSUPPORTED_FEATURE while a broker is down or runs an older version.
  Result<FinalizedUpgrade> FinalizeUpgrade();

  // The plan and its progress. Changes nothing.
  Result<RebalanceStatus> DescribeRebalance();
  // Returns once the order is recorded. The default order has the controller carry out the plan,
  // even if rebalance.auto is off, and a new controller does not know of it.
  Result<RebalanceStatus> StartRebalance(const RebalanceOrder& order = {});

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
