// ReadingPosition: where a group stands in each partition that it still has to read.
#ifndef VARVE_SERVER_GROUPS_READING_POSITION_H_
#define VARVE_SERVER_GROUPS_READING_POSITION_H_

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "common/base/topic_partition.h"
#include "common/env/clock.h"
#include "server/groups/share_messages.h"

namespace varve::server {

class GroupCore;
struct Group;

// Identifies a Kafka client both at its coordinator and at a partition's leader. It is never 0.
uint32_t KafkaReaderKey(std::string_view client_id, std::string_view host);

struct ReadingPosition {
  // The committed offset, else the cursor's; of a share group, the start offset. Without it a
  // native member begins at the log start, since it would have committed any other start. A Kafka
  // member may begin anywhere.
  std::optional<Offset> offset = {};
  CompletedRecords completed = {};        // that a share group has finished above its start offset
  std::optional<Offset> first_owed = {};  // With a commit: no committed record lies before it.
  // Of the member that holds the partition:
  uint32_t kafka_reader = 0;  // 0 for a native member
  WallTime joined = {};
  Nanos progress_timeout = 0;  // after which it counts as hung; max.poll.interval.ms in Kafka
};

// Has the partitions that a member holds or that have an offset or a cursor, whether or not a
// member subscribes to their topics. The redrive topics of those topics are included, because their
// letters wait for the group.
std::map<TopicPartition, ReadingPosition> ReadingPositionsOf(const GroupCore& core,
                                                             const std::string& name,
                                                             const Group& group);

}  // namespace varve::server

#endif  // VARVE_SERVER_GROUPS_READING_POSITION_H_
