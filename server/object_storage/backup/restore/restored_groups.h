// How a restore changes the consumer groups that it finds. All functions are pure.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_RESTORED_GROUPS_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_RESTORED_GROUPS_H_

#include <map>
#include <string_view>
#include <utility>

#include "common/base/topic_partition.h"
#include "server/object_storage/backup/image_reader.h"
#include "server/object_storage/backup/restore/log_tail.h"

namespace varve::server {

// Whether FenceGroupMembers needs this key of @groups.
bool IsMembershipKey(std::string_view key);

// Removes all members from the groups of one partition of @groups, and raises the groups' epochs. A
// consumer that survived the disaster must join again, and so returns to the restored offsets. With
// `drops_pending`, the offsets of open transactions go too, because no marker may come for them.
absl::Status FenceGroupMembers(const KeyedValues& groups, WallTime now, bool drops_pending,
                               LogTail* tail);

// The unused offsets [first, second) at the end of each restored partition.
using RestoredGaps = std::map<TopicPartition, std::pair<Offset, Offset>>;
// Whether MoveOffsetsOverGaps needs this key of @groups.
bool IsOffsetKey(std::string_view key);
// A group that had read a partition to its end continues behind the gap, and so has no lag.
absl::Status MoveOffsetsOverGaps(const KeyedValues& groups, const RestoredGaps& gaps,
                                 LogTail* tail);

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_RESTORED_GROUPS_H_
