// The partitions that were added to a group's topics after its last member left.
#ifndef VARVE_SERVER_COORDINATOR_ADDED_PARTITIONS_H_
#define VARVE_SERVER_COORDINATOR_ADDED_PARTITIONS_H_

#include <map>

#include "server/cluster/catalogue.h"
#include "server/groups/group_state.h"
#include "server/groups/reading_position.h"

namespace varve::server {

// The group's type cannot tell, because an empty group loses it.
inline bool HasHadMembers(const Group& group) {
  return group.epoch != GroupEpoch{} || group.classic.generation > 0;
}

// Extends the result of ReadingPositionsOf, so that the records of these partitions count as lag.
// A group that has never had a member stays as it is, because its consumers choose partitions
// themselves.
inline std::map<TopicPartition, ReadingPosition> WithAddedPartitions(
    const Catalogue& catalogue, const Group& group,
    std::map<TopicPartition, ReadingPosition> positions) {
  if (!HasHadMembers(group) || group.member_count() > 0 || group.type == GroupType::kShare)
    return positions;
  std::map<TopicId, uint32_t> highest;
  for (const auto& [known, position] : positions) highest[known.topic] = known.partition.value();
  for (const auto& [id, last] : highest) {
    const TopicRef topic = catalogue.FindById(id);
    for (uint32_t number = last + 1; topic && number < topic->partitions.size(); ++number)
      positions.try_emplace({id, PartitionId(number)});
  }
  return positions;
}

}  // namespace varve::server

#endif  // VARVE_SERVER_COORDINATOR_ADDED_PARTITIONS_H_
