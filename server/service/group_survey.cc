#include "server/service/group_survey.h"

#include <algorithm>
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
      AddLag(number, coordinator->Look(), take);
    });
  }
  return topic->partitions.size();
}

// An answer may come when this broker is gone: it touches only what it brings.
void GroupSurvey::AddLag(uint32_t coordinator, const std::vector<CoordinatedGroup>& coordinated,
                         const Take& take) const {
  std::vector<GroupSight> groups;
  std::vector<LookUpItem> items;
  // For each item: its group's place, and the records that a share group has finished.
  std::vector<std::pair<size_t, CompletedRecords>> places;
  for (const CoordinatedGroup& group : coordinated) {
    groups.push_back(
        {group.name, group.members, group.own_series, std::nullopt, group.count, group.share});
    if (!group.own_series || items.size() + group.positions.size() > kMaxSurveyedPartitions)
      continue;
    groups.back().lag.emplace();
    for (const auto& [partition, offset] : group.positions) {
      const TopicRef topic = catalogue_.FindById(partition.topic);
      if (!topic || !CheckPartition(*topic, partition.partition).ok()) continue;
      items.push_back({topic->partitions[partition.partition.value()].group, offset});
      const auto completed = group.completed.find(partition);
      places.emplace_back(groups.size() - 1, completed == group.completed.end()
                                                 ? CompletedRecords{}
                                                 : completed->second);
    }
  }
  if (items.empty()) return take(coordinator, std::move(groups));
  auto add = [coordinator, take, now = clock_.Wall(), groups = std::move(groups),
              places = std::move(places)](const std::vector<LookUpResult>& results) mutable {
    for (size_t k = 0; k < places.size(); ++k) {
      std::optional<Lag>& sum = groups[places[k].first].lag;
      if (!results[k].status.ok()) sum.reset();
      if (!sum) continue;
      const Lag lag = LagOf(results[k], now, places[k].second);
      sum->records += lag.records;
      sum->time = std::max(sum->time, lag.time);
    }
    take(coordinator, std::move(groups));
  };
  lookup_.Find(items, kSurveyTimeout, std::move(add));
}

}  // namespace varve::server
