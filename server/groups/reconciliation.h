// The steps that move a member's partitions towards its target. A KIP-848 client reports its
// partitions only when they change, so the coordinator must never wait for it to give up a
// partition that it may not have taken. docs/internals/groups.md has the rules.
#ifndef VARVE_SERVER_GROUPS_RECONCILIATION_H_
#define VARVE_SERVER_GROUPS_RECONCILIATION_H_

#include <string>

#include "server/groups/group_core.h"
#include "server/groups/group_state.h"

namespace varve::server {

// Records the partitions that a KIP-848 member reports in this heartbeat.
void NoteAcknowledged(const MemberHeartbeat& beat, GroupMember* member);

// Frees the revoked partitions that the heartbeat gives up. Returns whether there were any.
bool ReleaseRevoked(const MemberHeartbeat& beat, const TopicTable& topics, Group* group,
                    GroupMember* member);

// Frees the partitions that are revoked or outside the target, except those that the member's
// client still reads. Returns whether there were any.
bool ReleaseSurplus(Group* group, GroupMember* member,
                    const std::set<TopicPartition>& still_read = {});

// Revokes partitions outside the member's target and grants the free ones within it. The member's
// epoch becomes `next` if its assignment changes.
void Reconcile(const std::string& name, GroupEpoch next, Group* group, GroupMember* member);

// Whether the member holds a partition that it must give up.
bool HasSurplus(const GroupMember& member);

}  // namespace varve::server

#endif  // VARVE_SERVER_GROUPS_RECONCILIATION_H_
