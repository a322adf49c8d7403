// BrokerSettings: the broker settings that operators change at run time.
#ifndef VARVE_SERVER_CLUSTER_BROKER_SETTINGS_H_
#define VARVE_SERVER_CLUSTER_BROKER_SETTINGS_H_

#include <array>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include "absl/status/status.h"
#include "server/api/messages.h"

namespace varve::server {

// Both are in bytes per second.
inline constexpr std::string_view kLeaderThrottleRate = "leader.replication.throttled.rate";
inline constexpr std::string_view kFollowerThrottleRate = "follower.replication.throttled.rate";
// Kafka's reassignment tool sets it. It always holds, because a broker has one log directory.
inline constexpr std::string_view kLogDirThrottleRate =
    "replica.alter.log.dirs.io.max.bytes.per.second";
// The settings that each broker has for itself. The others are the defaults of topic settings.
inline constexpr std::array kDynamicBrokerSettings = {kFollowerThrottleRate, kLeaderThrottleRate,
                                                      kLogDirThrottleRate};

[[nodiscard]] bool IsThrottleRate(std::string_view name);
// Returns INVALID_REQUEST, as Kafka does, for another setting, a bad rate or a repeated name. The
// values of topic settings are checked when they are applied.
absl::Status CheckBrokerSettings(const ControllerCall& call);
// The changes of topic defaults in a call of alter_broker_settings, as a call of alter_topic.
// Returns none if it has none.
std::optional<ControllerCall> TopicDefaultsIn(const ControllerCall& call);

// What operators have set with the request Rebalance. These are settings of node 0.
inline constexpr std::string_view kRebalancePaused = "rebalance.paused";
inline constexpr std::string_view kRebalanceRate = "rebalance.rate";
inline constexpr std::string_view kRebalanceMaxDiskUse = "rebalance.max_disk_use";
struct RebalanceControl {
  bool paused = false;
  uint64_t rate = 0;  // bytes per second that a broker receives; 0: no limit
  std::optional<uint32_t> max_disk_use;
};

// This broker's copy of the settings of all brokers, which the metadata log stores. Node 0 holds
// the defaults. Thread-safe.
class BrokerSettings {
 public:
  void Set(NodeId node, const std::string& name, std::string value);
  void Unset(NodeId node, const std::string& name);
  void Clear();

  // The value that is set for exactly this node.
  [[nodiscard]] std::optional<std::string> Find(NodeId node, std::string_view name) const;
  // The node's own value, or else the default.
  [[nodiscard]] std::optional<int64_t> Effective(NodeId node, std::string_view name) const;
  [[nodiscard]] RebalanceControl rebalance_control() const;
  [[nodiscard]] bool empty() const;

 private:
  mutable std::mutex mutex_;
  std::map<std::pair<NodeId, std::string>, std::string> values_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_CLUSTER_BROKER_SETTINGS_H_
