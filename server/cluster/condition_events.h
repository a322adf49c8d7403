// ConditionEvents: reports when each condition begins and ends.
#ifndef VARVE_SERVER_CLUSTER_CONDITION_EVENTS_H_
#define VARVE_SERVER_CLUSTER_CONDITION_EVENTS_H_

#include <map>
#include <mutex>
#include <string>
#include <tuple>
#include <vector>

#include "common/env/clock.h"
#include "common/env/event_sink.h"
#include "server/api/status_messages.h"
#include "server/cluster/cluster_view.h"

namespace varve::server {

// Thread-safe.
class ConditionEvents {
 public:
  ConditionEvents(const ClusterView& view, const Clock& clock) : view_(view), clock_(clock) {}

  // Takes all conditions that the broker reports now. A changed cause makes no event, unless
  // planned work no longer explains the condition, or the cause is a list of adjusted settings.
  void Update(const std::vector<Condition>& conditions);

 private:
  using Key = std::tuple<ConditionCode, NodeId, GroupId, std::string, PartitionId>;
  struct Known {
    MonoTime since;
    bool planned = false;
    std::string settings = {};  // The cause of `setting_adjusted`.
  };
  static Event Describe(const EventKind& kind, std::string_view reason, const Key& key,
                        bool planned);

  const ClusterView& view_;
  const Clock& clock_;
  std::mutex mutex_;
  std::map<Key, Known> known_;
  bool first_update_ = true;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_CLUSTER_CONDITION_EVENTS_H_
