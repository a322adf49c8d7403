// The pending offsets of one partition. Several open transactions may have one; the offset that was
// written last among those that commit becomes the committed offset.
#ifndef VARVE_SERVER_GROUPS_PENDING_OFFSETS_H_
#define VARVE_SERVER_GROUPS_PENDING_OFFSETS_H_

#include <cstddef>

#include "server/groups/group_state.h"

namespace varve::server {

// Makes `next` the partition's newest pending offset, in place of any that its transaction had.
void PushPendingOffset(Group* group, const TopicPartition& partition, PendingOffset next);

// The transaction's offset, on top or below; null if it has none here.
const PendingOffset* FindOffsetOf(const PendingOffset& pending, const ProducerPair& pair);

// Removes the offset of a transaction that has one here, and returns it. A commit also removes
// those written before it, which can no longer take effect.
CommittedOffset TakePendingOffset(Group* group, const TopicPartition& partition,
                                  const ProducerPair& pair, bool committed);

// About what the entry takes in the log, with the earlier ones.
size_t PendingOffsetBytes(const PendingOffset& pending);

}  // namespace varve::server

#endif  // VARVE_SERVER_GROUPS_PENDING_OFFSETS_H_
