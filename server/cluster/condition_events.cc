#include "server/cluster/condition_events.h"

#include <utility>

namespace varve::server {
namespace {

// A cause may name paths and other resources.
constexpr EventKind kConditionBegan{"condition_began", EventLevel::kWarn, "a condition began",
                                    EventAudience::kOperators};
constexpr EventKind kNoteBegan{"note_began", EventLevel::kInfo, "a note began",
                               EventAudience::kOperators};
constexpr EventKind kConditionEnded{"condition_ended", EventLevel::kInfo, "a condition ended",
                                    EventAudience::kOperators};

}  // namespace

Event ConditionEvents::Describe(const EventKind& kind, std::string_view reason, const Key& key) {
  const auto& [code, node, group, topic, partition] = key;
  Event event(kind, std::string(reason));
  event.Field("condition", InfoOf(code).name).Field("severity", NameOf(InfoOf(code).severity));
  event.Broker(node).Partition(group);
  if (group == GroupId{} && !topic.empty()) event.Topic(topic);
  return event;
}

void ConditionEvents::Update(const std::vector<Condition>& conditions) {
  const std::lock_guard lock(mutex_);
  const MonoTime now = clock_.Now();
  std::map<Key, MonoTime> before = std::exchange(since_, {});
  for (const Condition& condition : conditions) {
    const Key key{condition.code, condition.node, condition.group, condition.topic,
                  condition.partition};
    if (auto known = before.extract(key)) since_.insert(std::move(known));
    if (!since_.try_emplace(key, now - condition.age).second) continue;
    const ConditionInfo& info = InfoOf(condition.code);
    // The cause differs from partition to partition, so as the reason it would prevent merging.
    events_.Emit(
        Describe(info.severity == Severity::kNote ? kNoteBegan : kConditionBegan, info.meaning, key)
            .Detail("cause", condition.cause));
  }
  for (const auto& [key, since] : before) {
    events_.Emit(Describe(kConditionEnded, "this broker no longer observes it", key)
                     .Detail("lasted_ms", (now - since) / kMillisecond));
  }
}

}  // namespace varve::server
