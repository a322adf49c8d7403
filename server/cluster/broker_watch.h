// BrokerWatch: what is wrong about a broker as a whole, and since when.
#ifndef VARVE_SERVER_CLUSTER_BROKER_WATCH_H_
#define VARVE_SERVER_CLUSTER_BROKER_WATCH_H_

#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "common/env/clock.h"
#include "raft/shell/peer_hub.h"
#include "server/api/status_messages.h"

namespace varve::server {

// What can be seen of a broker at one moment.
struct BrokerSight {
  absl::Status health;  // of the data directory
  absl::Status room;    // whether records are admitted
  bool disk_slow = false;
  std::string disk_nearly_full;
  std::string disk_filling;
  std::string not_ready;
  std::string clock_off;       // why this broker's clock is off; empty: it is not
  std::string deletion_pause;  // why deletion by age is paused; empty: it is not
  std::string not_joined;      // why it is no member of the metadata group; empty: it is
  std::vector<raft::PeerState> peers;
  // The causes of the conditions of these names; empty if they do not hold.
  std::string certificate_expires_today;
  std::string certificate_expiring;
  std::string certificate_not_reloaded;
  std::string admin_password_differs;
  std::string backup_failing;
  std::string backup_late;
  std::string backup_damaged;
  std::string backup_unverified;
  std::string archive_failing;
  std::string mirror_stopped;
  std::string mirror_behind;
  std::string mirror_incomplete;
  std::map<NodeId, NodeId> relays;  // of the peers that are reached through one
};

// Thread-safe. Remembers when each condition was first seen: whoever wants exact ages looks often
// (the process does so each second). What was seen once and is gone at the next look has ended.
class BrokerWatch {
 public:
  // A broker that is silent for no longer is not reported: it may just be starting.
  static constexpr Nanos kSilencePatience = 2 * kSecond;

  BrokerWatch(NodeId self, const Clock& clock);

  std::vector<Condition> Look(const BrokerSight& sight);
  // Keeps the number of conditions of each code for the metrics.
  void Count(const std::vector<Condition>& conditions);
  [[nodiscard]] std::map<ConditionCode, uint64_t> counts();
  [[nodiscard]] MonoTime started() const { return started_; }

 private:
  using Key = std::pair<ConditionCode, NodeId>;
  [[nodiscard]] std::vector<Condition> Judge(const BrokerSight& sight, MonoTime now) const;

  const NodeId self_;
  const Clock& clock_;
  const MonoTime started_;
  std::mutex mutex_;
  std::map<Key, MonoTime> since_;
  std::map<ConditionCode, uint64_t> counts_;
};

// Sets `disk_nearly_full` or `disk_filling` by the rules of the alerts with these names.
// `log_bytes` returns the size of all logs on the disk.
void JudgeDiskSpace(uint64_t free_bytes, uint64_t total_bytes,
                    absl::FunctionRef<uint64_t()> log_bytes, BrokerSight* sight);

// What the answering broker's clock is off the median of the live ones by; none of fewer than
// three.
std::optional<int64_t> ClockOffMs(const std::vector<raft::PeerState>& peers);

}  // namespace varve::server

#endif  // VARVE_SERVER_CLUSTER_BROKER_WATCH_H_
