// The even spread of the leaders of one topic.
#ifndef VARVE_SERVER_CONTROLLER_TOPIC_LEADERS_H_
#define VARVE_SERVER_CONTROLLER_TOPIC_LEADERS_H_

#include <cstdint>
#include <set>
#include <unordered_map>
#include <vector>

#include "server/controller/leader_balance.h"

namespace varve::server {

inline constexpr uint32_t kNoPosition = UINT32_MAX;

// Numbers the live brokers from 0, in the order of their node ids.
class LivePositions {
 public:
  explicit LivePositions(const std::set<NodeId>& live) : nodes_(live.begin(), live.end()) {
    for (uint32_t i = 0; i < nodes_.size(); ++i) positions_[nodes_[i].value()] = i;
  }
  // kNoPosition for a broker that is not live.
  [[nodiscard]] uint32_t Of(NodeId node) const {
    const auto at = positions_.find(node.value());
    return at == positions_.end() ? kNoPosition : at->second;
  }
  [[nodiscard]] const std::vector<NodeId>& nodes() const { return nodes_; }

 private:
  std::vector<NodeId> nodes_;
  std::unordered_map<uint32_t, uint32_t> positions_;  // never iterated
};

bool DifferByOneAtMost(const std::vector<int64_t>& counts);

// BalanceTopic for a caller that balances many topics over the same brokers.
std::vector<LeaderMove> SpreadLeaders(const std::vector<LedPartition>& partitions,
                                      const LivePositions& live);

}  // namespace varve::server

#endif  // VARVE_SERVER_CONTROLLER_TOPIC_LEADERS_H_
