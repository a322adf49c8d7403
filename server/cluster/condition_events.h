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

namespace varve::server {

// Thread-safe.
class ConditionEvents {
 public:
  ConditionEvents(EventSink& events, const Clock& clock) : events_(events), clock_(clock) {}

  // Takes all conditions that the broker reports now. A changed cause makes no event.
  void Update(const std::vector<Condition>& conditions);

 private:
  using Key = std::tuple<ConditionCode, NodeId, GroupId, std::string, PartitionId>;
  static Event Describe(const EventKind& kind, std::string_view reason, const Key& key);

  EventSink& events_;
  const Clock& clock_;
  std::mutex mutex_;
  std::map<Key, MonoTime> since_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_CLUSTER_CONDITION_EVENTS_H_
