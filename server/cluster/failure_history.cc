#include "server/cluster/failure_history.h"

#include <algorithm>
#include <utility>

namespace varve::server {
namespace {

// A shorter outage is a late heartbeat.
constexpr Nanos kShortestFailure = 250 * kMillisecond;
// A broker that has just started may stall while it opens its logs. That is still the same failure.
constexpr Nanos kSameFailureWithin = 5 * kSecond;

}  // namespace

void FailureHistory::NoteDown(NodeId node, MonoTime now) { brokers_[node].down_since = now; }

void FailureHistory::NoteUp(NodeId node, MonoTime now) {
  const auto at = brokers_.find(node);
  if (at == brokers_.end()) return;
  const std::optional<MonoTime> down = std::exchange(at->second.down_since, std::nullopt);
  LeadershipHold& hold = at->second.hold;
  if (!down || now - *down < kShortestFailure) return;
  if (hold.failures > 0 && *down - hold.since < kSameFailureWithin) return;
  if (hold.failures == 0 || *down - hold.until >= kMemory) {
    hold = {1, now, now};
    return;
  }
  const Nanos wait = std::clamp(2 * (hold.until - hold.since), kFirstWait, kLongestWait);
  hold = {hold.failures + 1, now, now + wait};
}

void FailureHistory::ExcuseOutages() {
  for (auto& [node, record] : brokers_) record.down_since.reset();
}

std::map<NodeId, LeadershipHold> FailureHistory::Holds(MonoTime now, size_t most) const {
  std::map<NodeId, LeadershipHold> holds;
  for (const auto& [node, record] : brokers_)
    if (record.hold.failures > 1 && now < record.hold.until) holds[node] = record.hold;
  const auto failures = [](const auto& each) { return each.second.failures; };
  while (holds.size() > most) holds.erase(std::ranges::min_element(holds, {}, failures));
  return holds;
}

}  // namespace varve::server
