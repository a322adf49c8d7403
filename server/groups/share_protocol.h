// The members of share groups (KIP-932), as a translation into the heartbeats of native members.
// Several members may hold a partition, so none has to give one up before another gets it.
#ifndef VARVE_SERVER_GROUPS_SHARE_PROTOCOL_H_
#define VARVE_SERVER_GROUPS_SHARE_PROTOCOL_H_

#include <vector>

#include "absl/status/statusor.h"
#include "server/groups/group_core.h"
#include "server/groups/group_state.h"
#include "server/groups/kafka_group_messages.h"

namespace varve::server {

// A window whose start offset must be looked up before its partition can be assigned.
struct UnstartedWindow {
  TopicPartition partition;
  uint64_t state_epoch = 0;
  WallTime since;  // not 0: "latest" must not skip the records appended since then
};
struct ShareHeartbeatOutcome {
  ConsumerHeartbeatReply reply;
  std::vector<UnstartedWindow> unstarted = {};  // of the member's topics
  ShareOffsetReset offset_reset = {};
};

// UNKNOWN_GROUP, UNKNOWN_MEMBER, FENCED_MEMBER_EPOCH, GROUP_FULL, INVALID_REQUEST, STARTING.
absl::StatusOr<ShareHeartbeatOutcome> HandleShareHeartbeat(GroupCore& core, const GroupTimes& times,
                                                           const ConsumerHeartbeatRequest& request);

// The arguments are those of Assign. Partitions with the same subscribers all get the same number
// of them, the least that leaves no subscriber idle. The members' numbers of these partitions are
// about equal, and as many as possible keep what they have in `former`.
Assignment AssignShared(const std::map<TopicId, uint32_t>& partitions,
                        const std::map<std::string, std::set<TopicId>>& subscriptions,
                        const Assignment& former);

// Gives the member those partitions of its target whose windows have started, and takes all others
// away. Its epoch becomes `next` if that is a change.
void ReconcileShared(const Group& group, GroupEpoch next, GroupMember* member);

}  // namespace varve::server

#endif  // VARVE_SERVER_GROUPS_SHARE_PROTOCOL_H_
