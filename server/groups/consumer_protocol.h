// Kafka's consumer protocol (KIP-848) as a translation into the heartbeats of native members. In
// both, the coordinator assigns, and a partition moves only when its holder has given it up.
#ifndef VARVE_SERVER_GROUPS_CONSUMER_PROTOCOL_H_
#define VARVE_SERVER_GROUPS_CONSUMER_PROTOCOL_H_

#include <string>

#include "absl/status/statusor.h"
#include "server/groups/group_core.h"
#include "server/groups/group_state.h"
#include "server/groups/kafka_group_messages.h"

namespace varve::server {

// `new_id` is used if a joining member has no id. UNKNOWN_MEMBER, FENCED_MEMBER_EPOCH,
// MEMBER_FENCED, UNRELEASED_INSTANCE_ID, UNSUPPORTED_ASSIGNOR, INVALID_PATTERN, GROUP_FULL,
// INCONSISTENT_GROUP_PROTOCOL, INVALID_REQUEST, STARTING.
absl::StatusOr<ConsumerHeartbeatReply> HandleConsumerHeartbeat(
    GroupCore& core, const GroupTimes& times, const ConsumerHeartbeatRequest& request,
    const std::string& new_id);

// The member of a group of type kConsumer. UNKNOWN_MEMBER, MEMBER_FENCED.
absl::StatusOr<const GroupMember*> FindConsumer(const Group& group, const KafkaMemberId& id);

}  // namespace varve::server

#endif  // VARVE_SERVER_GROUPS_CONSUMER_PROTOCOL_H_
