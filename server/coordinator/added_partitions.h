// The partitions that were added to a group's topics after its members stopped reading them.
#ifndef VARVE_SERVER_COORDINATOR_ADDED_PARTITIONS_H_
#define VARVE_SERVER_COORDINATOR_ADDED_PARTITIONS_H_

#include <map>
#include <string>

#include "server/cluster/catalogue.h"
#include "server/groups/group_core.h"
#include "server/groups/reading_position.h"

namespace varve::server {

// The group's type cannot tell, because an empty group loses it.
inline bool HasHadMembers(const Group& group) {
  return group.epoch != GroupEpoch{} || group.classic.generation > 0;
}

// ReadingPositionsOf with these partitions, so that their records count as lag. A group that has
// never had a member gets none, because its consumers choose partitions themselves.
inline std::map<TopicPartition, ReadingPosition> LagPositionsOf(const Catalogue& catalogue,
                                                                const GroupCore& core,
                                                                const std::string& name,
                                                                const Group& group) {
  std::map<TopicPartition, ReadingPosition> positions = ReadingPositionsOf(core, name, group);
  if (!HasHadMembers(group) || group.type == GroupType::kShare) return positions;
  const auto in_use = core.TopicsInUse(name, group);
  if (!in_use.ok()) return positions;
  std::map<TopicId, uint32_t> highest;
  for (const auto& [known, position] : positions)
    if (!in_use->contains(known.topic)) highest[known.topic] = known.partition.value();
  for (const auto& [id, last] : highest) {
    const TopicRef topic = catalogue.FindById(id);
    for (uint32_t number = last + 1; topic && number < topic->partitions.size(); ++number)
      positions.try_emplace({id, PartitionId(number)});
  }
  return positions;
}

}  // namespace varve::server

#endif  // VARVE_SERVER_COORDINATOR_ADDED_PARTITIONS_H_
