#include "server/cluster/condition_events.h"

#include <algorithm>
#include <utility>

namespace varve::server {
namespace {

// A cause may name paths and other resources.
constexpr EventKind kConditionBegan{"condition_began", EventLevel::kWarn, "a condition began",
                                    EventAudience::kOperators};
constexpr EventKind kPlannedConditionBegan{"planned_condition_began", EventLevel::kInfo,
                                           "planned work caused a condition",
                                           EventAudience::kOperators};
constexpr EventKind kNoteBegan{"note_began", EventLevel::kInfo, "a note began",
                               EventAudience::kOperators};
constexpr EventKind kConditionEnded{"condition_ended", EventLevel::kInfo, "a condition ended",
                                    EventAudience::kOperators};

bool IsCausedByPlannedWork(const Condition& condition, const ClusterView& view, MonoTime now) {
  const auto restarting = [&](NodeId node) {
    return view.RestartStageOf(node, now) != RestartStage::kNone;
  };
  const auto excused = [&](NodeId node) { return view.InMaintenance(node) || restarting(node); };
  switch (condition.code) {
    case ConditionCode::kInMaintenance:
      return true;
    case ConditionCode::kBrokerUnreachable:
    case ConditionCode::kNotReady:
      return excused(condition.node);
    case ConditionCode::kCatchingUp:  // In maintenance, this code means that the copy is stuck.
      return restarting(condition.node);
    case ConditionCode::kUnderReplicated:
      return !condition.awaited.empty() && std::ranges::all_of(condition.awaited, excused);
    default:
      return false;
  }
}

// A broker becomes ready once it reaches the controller, which may be before it has heard from the
// other brokers and their leaders.
bool IsExpectedAtStart(ConditionCode code) {
  return code == ConditionCode::kBrokerUnreachable || code == ConditionCode::kLeaderless;
}

// A broker that is cut off cannot tell whether the other replicas have a leader.
std::string_view ReasonForCondition(const Condition& condition) {
  if (condition.code == ConditionCode::kLeaderless && !condition.awaited.empty())
    return "this broker reaches no leader; the replicas that it cannot reach may still have one";
  return InfoOf(condition.code).meaning;
}

}  // namespace

Event ConditionEvents::Describe(const EventKind& kind, std::string_view reason, const Key& key,
                                bool planned) {
  const auto& [code, node, group, topic, partition] = key;
  Event event(kind, std::string(reason));
  const Severity severity = planned ? Severity::kWarning : InfoOf(code).severity;
  event.Field("condition", InfoOf(code).name).Field("severity", NameOf(severity));
  event.Broker(node).Partition(group);
  if (group == GroupId{} && !topic.empty()) event.Topic(topic);
  return event;
}

void ConditionEvents::Update(const std::vector<Condition>& conditions) {
  const std::lock_guard lock(mutex_);
  const MonoTime now = clock_.Now();
  std::map<Key, Known> before = std::exchange(known_, {});
  const bool first = std::exchange(first_update_, false);
  for (const Condition& condition : conditions) {
    if (first && IsExpectedAtStart(condition.code)) continue;
    const Key key{condition.code, condition.node, condition.group, condition.topic,
                  condition.partition};
    if (auto former = before.extract(key)) known_.insert(std::move(former));
    const bool planned = IsCausedByPlannedWork(condition, view_, now);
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
    view_.events().Emit(Describe(kind, ReasonForCondition(condition), key, planned)
                            .Detail("cause", condition.cause));
  }
  for (const auto& [key, ended] : before) {
    view_.events().Emit(
        Describe(kConditionEnded, "this broker no longer observes it", key, ended.planned)
            .Detail("lasted_ms", (now - ended.since) / kMillisecond));
  }
}

}  // namespace varve::server
