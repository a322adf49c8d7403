#include "server/service/group_survey.h"

#include <algorithm>
#include <map>
#include <tuple>
#include <utility>

#include "server/cluster/catalogue.h"
#include "server/cluster/internal_topics.h"
#include "server/coordinator/group_coordinator.h"

namespace varve::server {
namespace {

// A scrape does not wait so long. A busy leader's answer serves the next one.
constexpr Nanos kSurveyTimeout = 10 * kSecond;

// A group of one survey, with the partitions that were looked up for it.
struct SurveyedGroup {
  struct Partition {
    TopicPartition id;
    size_t result = 0;  // its place among the survey's results
  };
  CoordinatedGroup group;
  std::vector<Partition> partitions = {};
  bool looked_up = false;
};

// The look-ups of one survey, each of them once.
class SurveyItems {
 public:
  // Returns the item's place.
  size_t Add(GroupId partition, const ReadingPosition& position) {
    const LookUpItem item = LookUpItemOf(partition, position);
    const int64_t where =
        item.reader != 0 ? position.joined.value() : position.offset.value_or(Offset(0)).value();
    const auto [at, added] = places_.try_emplace({partition, item.reader, where}, items_.size());
    if (added) items_.push_back(item);
    return at->second;
  }
  [[nodiscard]] const std::vector<LookUpItem>& items() const { return items_; }

 private:
  std::map<std::tuple<GroupId, uint32_t, int64_t>, size_t> places_;
  std::vector<LookUpItem> items_;
};

std::optional<Lag> LagOfSurveyed(const SurveyedGroup& surveyed,
                                 const std::vector<LookUpResult>& results, WallTime now) {
  if (!surveyed.looked_up) return std::nullopt;
  Lag sum;
  for (const SurveyedGroup::Partition& partition : surveyed.partitions) {
    const LookUpResult& found = results[partition.result];
    if (!found.status.ok()) return std::nullopt;
    const Lag lag = LagOf(found, now, surveyed.group.positions.at(partition.id));
    sum.records += lag.records;
    sum.time = std::max(sum.time, lag.time);
  }
  return sum;
}

}  // namespace

size_t GroupSurvey::Look(const Take& take) const {
  const TopicRef topic = catalogue_.Find(kGroupsTopic);
  if (!topic) return 0;
  for (uint32_t number = 0; number < topic->partitions.size(); ++number) {
    const GroupId at = topic->partitions[number].group;
    host_.With(at, [this, at, number, take](Partition*) {
      auto* coordinator = static_cast<GroupCoordinator*>(host_.FindCoordinator(at));
      AddLag(number, coordinator != nullptr ? coordinator->Look() : std::vector<CoordinatedGroup>(),
             take);
    });
  }
  return topic->partitions.size();
}

// An answer may come when this broker is gone: it touches only what it brings.
void GroupSurvey::AddLag(uint32_t coordinator, std::vector<CoordinatedGroup> coordinated,
                         const Take& take) const {
  std::vector<SurveyedGroup> groups;
  groups.reserve(coordinated.size());
  SurveyItems asked;
  for (CoordinatedGroup& group : coordinated) {
    groups.push_back({std::move(group)});
    SurveyedGroup& surveyed = groups.back();
    surveyed.looked_up = surveyed.group.own_series && asked.items().size() < kMaxSurveyedPositions;
    if (!surveyed.looked_up) continue;
    for (const auto& [partition, position] : surveyed.group.positions) {
      const TopicRef topic = catalogue_.FindById(partition.topic);
      if (!topic || !CheckPartition(*topic, partition.partition).ok()) continue;
      const GroupId log = topic->partitions[partition.partition.value()].group;
      surveyed.partitions.push_back({partition, asked.Add(log, position)});
    }
  }
  auto finish = [coordinator, take, now = clock_.Wall(),
                 groups = std::move(groups)](const std::vector<LookUpResult>& results) {
    std::vector<GroupSight> sights;
    sights.reserve(groups.size());
    for (const SurveyedGroup& surveyed : groups) {
      const CoordinatedGroup& group = surveyed.group;
      sights.push_back({group.name, group.members, group.own_series,
                        LagOfSurveyed(surveyed, results, now), group.count, group.share});
    }
    take(coordinator, std::move(sights));
  };
  if (asked.items().empty()) return finish({});
  lookup_.Find(asked.items(), kSurveyTimeout, std::move(finish));
}

}  // namespace varve::server
