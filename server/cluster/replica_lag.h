// ReplicaLag: the followers that each leader reports as out of sync.
#ifndef VARVE_SERVER_CLUSTER_REPLICA_LAG_H_
#define VARVE_SERVER_CLUSTER_REPLICA_LAG_H_

#include <map>
#include <set>
#include <shared_mutex>
#include <vector>

#include "common/base/types.h"

namespace varve::server {

// The follower lags in the groups from `first` to `last` that the reporting broker leads.
struct LagRange {
  NodeId follower;  // 0: every follower
  GroupId first;
  GroupId last;
  bool operator==(const LagRange&) const = default;
};
using LagReport = std::vector<LagRange>;

// A report must fit into the note of a node heartbeat.
inline constexpr size_t kMaxLagRanges = 24;

// Returns a report that covers all these groups of each follower. If there are too many to name,
// it also covers groups between them, because calling a replica in sync is the dangerous mistake.
LagReport SummarizeLag(const std::map<NodeId, std::set<GroupId>>& lagging);

// Holds the newest report of each broker, this one included. Thread-safe; nothing is stored.
class ReplicaLag {
 public:
  void Set(NodeId leader, LagReport report);
  [[nodiscard]] LagReport ReportOf(NodeId leader) const;
  [[nodiscard]] bool Lags(NodeId leader, GroupId group, NodeId follower) const;

 private:
  mutable std::shared_mutex mutex_;
  std::map<NodeId, LagReport> reports_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_CLUSTER_REPLICA_LAG_H_
