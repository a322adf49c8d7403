#include "server/service/group_survey.h"

#include <algorithm>
#include <map>
#include <utility>

#include "server/coordinator/group_coordinator.h"

namespace varve::server {
namespace {

// Below the patience of a scrape, so that a leader that is gone does not keep the others' answers.
constexpr Nanos kSurveyTimeout = 400 * kMillisecond;

}  // namespace

size_t GroupSurvey::Look(const Take& take) const {
  const TopicRef topic = catalogue_.Find(kGroupsTopic);
  if (!topic) return 0;
  for (uint32_t number = 0; number < topic->partitions.size(); ++number) {
    const GroupId at = topic->partitions[number].group;
    host_.With(at, [this, at, number, take](Partition*) {
      auto* coordinator = static_cast<GroupCoordinator*>(host_.FindCoordinator(at));
      if (coordinator == nullptr) return take(number, {});
      std::vector<GroupSight> groups;
      std::vector<std::map<TopicPartition, Offset>> positions;
      for (CoordinatedGroup& group : coordinator->Look()) {
        groups.push_back(
            {std::move(group.name), group.members, group.own_series, std::nullopt, group.count});
        positions.push_back(std::move(group.positions));
      }
      AddLag(number, std::move(groups), positions, take);
    });
  }
  return topic->partitions.size();
}

// An answer may come when this broker is gone: it touches only what it brings.
void GroupSurvey::AddLag(uint32_t coordinator, std::vector<GroupSight> groups,
                         const std::vector<std::map<TopicPartition, Offset>>& positions,
                         const Take& take) const {
  std::vector<LookUpItem> items;
  std::vector<size_t> places;  // of the groups that the items are about
  for (size_t i = 0; i < groups.size(); ++i) {
    if (!groups[i].own_series || items.size() + positions[i].size() > kMaxSurveyedPartitions)
      continue;
    groups[i].lag.emplace();
    for (const auto& [partition, offset] : positions[i]) {
      const TopicRef topic = catalogue_.FindById(partition.topic);
      if (!topic || !CheckPartition(*topic, partition.partition).ok()) continue;
      items.push_back({topic->partitions[partition.partition.value()].group, offset});
      places.push_back(i);
    }
  }
  if (items.empty()) return take(coordinator, std::move(groups));
  lookup_.Find(items, kSurveyTimeout,
               [coordinator, take, now = clock_.Wall(), groups = std::move(groups),
                places = std::move(places)](const std::vector<LookUpResult>& results) mutable {
                 for (size_t k = 0; k < places.size(); ++k) {
                   std::optional<Lag>& sum = groups[places[k]].lag;
                   if (!results[k].status.ok()) sum.reset();
                   if (!sum) continue;
                   const Lag lag = LagOf(results[k], now);
                   sum->records += lag.records;
                   sum->time = std::max(sum->time, lag.time);
                 }
                 take(coordinator, std::move(groups));
               });
}

}  // namespace varve::server
