#include "server/groups/reading_position.h"

#include "common/base/murmur2.h"
#include "common/base/strings.h"
#include "server/groups/group_core.h"
#include "server/groups/group_state.h"

namespace varve::server {

uint32_t KafkaReaderKey(std::string_view client_id, std::string_view host) {
  return Murmur2(StrCat(host, " ", client_id)) | 1;
}

std::map<TopicPartition, ReadingPosition> ReadingPositionsOf(const GroupCore& core,
                                                             const std::string& name,
                                                             const Group& group) {
  std::map<TopicPartition, ReadingPosition> positions;
  for (const auto& [partition, holder] : group.holders) {
    ReadingPosition& position = positions[partition];
    const GroupMember& member = group.members.at(holder);
    if (member.consumer)
      position.kafka_reader = KafkaReaderKey(member.client_id, member.consumer->client_host);
    position.joined = member.joined;
    position.progress_timeout = member.subscription.progress_timeout;
  }
  for (const auto& [partition, holder] : core.ClassicHolders(group)) {
    const ClassicMember& member = core.FindClassic(group)->members().at(holder);
    positions[partition] = {.kafka_reader = KafkaReaderKey(member.client_id, member.client_host),
                            .joined = member.joined,
                            .progress_timeout = member.rebalance_timeout};
  }
  if (group.type != GroupType::kShare)
    for (const auto& [partition, cursor] : group.cursors) positions[partition].offset = cursor.to;
  for (const auto& [partition, offset] : group.offsets) {
    positions[partition].offset = offset.offset;
    positions[partition].first_owed = FirstOwedOffset(group, partition);
  }
  for (const auto& [partition, window] : group.windows)
    if (window.started())
      positions[partition] = {window.progress.start, window.progress.completed()};
  for (const auto& [source, redrive] : core.RedrivesOf(name).by_source()) {
    const auto first = positions.lower_bound({source, PartitionId(0)});
    if (first == positions.end() || first->first.topic != source) continue;
    for (uint32_t number = 0; number < redrive.partitions; ++number)
      positions.try_emplace({redrive.id, PartitionId(number)});
  }
  return positions;
}

}  // namespace varve::server
