#include "server/cluster/condition_events.h"

#include <algorithm>
#include <utility>

namespace varve::server {
namespace {

// A cause may name paths and other resources.
constexpr EventKind kConditionBegan{"condition_began", EventLevel::kWarn, "a condition began",
                                    EventAudience::kOperators};
constexpr EventKind kPlannedConditionBegan{"planned_condition_began", EventLevel::kInfo,
                                           "maintenance caused a condition",
                                           EventAudience::kOperators};
constexpr EventKind kNoteBegan{"note_began", EventLevel::kInfo, "a note began",
                               EventAudience::kOperators};
constexpr EventKind kConditionEnded{"condition_ended", EventLevel::kInfo, "a condition ended",
                                    EventAudience::kOperators};

bool IsCausedByMaintenance(const Condition& condition, const ClusterView& view) {
  const auto in_maintenance = [&view](NodeId node) { return view.InMaintenance(node); };
  switch (condition.code) {
    case ConditionCode::kInMaintenance:
      return true;
    case ConditionCode::kBrokerUnreachable:
    case ConditionCode::kNotReady:
      return in_maintenance(condition.node);
    case ConditionCode::kUnderReplicated:
      return !condition.awaited.empty() && std::ranges::all_of(condition.awaited, in_maintenance);
    default:
      return false;
  }
}

// A broker that is cut off cannot tell whether the other replicas have a leader.
std::string_view ReasonForCondition(const Condition& condition) {
  if (condition.code == ConditionCode::kLeaderless && !condition.awaited.empty())
    return "this broker reaches no leader; the replicas that it cannot reach may still have one";
  return InfoOf(condition.code).meaning;
}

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
  std::map<Key, Known> before = std::exchange(known_, {});
  for (const Condition& condition : conditions) {
    const Key key{condition.code, condition.node, condition.group, condition.topic,
                  condition.partition};
    if (auto former = before.extract(key)) known_.insert(std::move(former));
    const bool planned = IsCausedByMaintenance(condition, view_);
    const auto [at, is_new] = known_.try_emplace(key, Known{now - condition.age, planned});
    const bool other_settings =
        condition.code == ConditionCode::kSettingAdjusted &&
        std::exchange(at->second.settings, condition.cause) != condition.cause;
    if (!is_new && !other_settings && (planned || !at->second.planned)) continue;
    at->second.planned = planned;
    const ConditionInfo& info = InfoOf(condition.code);
    const EventKind& kind = info.severity == Severity::kNote ? kNoteBegan
                            : planned                        ? kPlannedConditionBegan
                                                             : kConditionBegan;
    // The cause differs from partition to partition, so as the reason it would prevent merging.
    view_.events().Emit(
        Describe(kind, ReasonForCondition(condition), key).Detail("cause", condition.cause));
  }
  for (const auto& [key, ended] : before) {
    view_.events().Emit(Describe(kConditionEnded, "this broker no longer observes it", key)
                            .Detail("lasted_ms", (now - ended.since) / kMillisecond));
  }
}

}  // namespace varve::server
