// FailureHistory: how often each broker has failed lately, and how long it waits to lead again.
#ifndef VARVE_SERVER_CLUSTER_FAILURE_HISTORY_H_
#define VARVE_SERVER_CLUSTER_FAILURE_HISTORY_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>

#include "common/base/types.h"
#include "common/env/clock.h"

namespace varve::server {

struct LeadershipHold {
  uint32_t failures = 0;
  MonoTime since;  // the broker's return
  MonoTime until;
};

// Every broker keeps one in memory, so that a new controller knows what the last one saw.
// Not thread-safe.
class FailureHistory {
 public:
  // The wait after the second failure. Each further failure doubles it.
  static constexpr Nanos kFirstWait = 30 * kSecond;
  static constexpr Nanos kLongestWait = 32 * kFirstWait;
  // Failures are forgotten when the broker has run for this long after its wait.
  static constexpr Nanos kMemory = 300 * kSecond;

  void NoteDown(NodeId node, MonoTime now);
  void NoteUp(NodeId node, MonoTime now);
  // The outages in progress do not count, because the observer itself may be at fault.
  void ExcuseOutages();
  // This outage does not count, but the earlier failures of the node still do.
  void ExcuseOutage(NodeId node) { brokers_[node].down_since.reset(); }
  void Forget(NodeId node) { brokers_.erase(node); }

  // The brokers that wait now; if they are more than `most`, those with the most failures.
  [[nodiscard]] std::map<NodeId, LeadershipHold> Holds(MonoTime now, size_t most) const;

 private:
  struct Record {
    LeadershipHold hold;
    std::optional<MonoTime> down_since;
  };
  std::map<NodeId, Record> brokers_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_CLUSTER_FAILURE_HISTORY_H_
