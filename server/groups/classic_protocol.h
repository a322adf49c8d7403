// Routes the requests of Kafka's classic protocol, whose sender may be a member of a classic group
// or of a migrating consumer group. GroupCore::JoinClassic does the same for joins.
#ifndef VARVE_SERVER_GROUPS_CLASSIC_PROTOCOL_H_
#define VARVE_SERVER_GROUPS_CLASSIC_PROTOCOL_H_

#include "server/groups/group_core.h"

namespace varve::server {

// The promises and errors are those of ClassicGroup.
absl::Status HandleClassicSync(GroupCore& core, MonoTime now, const ClassicSyncRequest& request,
                               ClassicTicket ticket);
absl::Status HandleClassicBeat(GroupCore& core, MonoTime now,
                               const ClassicHeartbeatRequest& request);
ClassicLeaveReply HandleClassicLeave(GroupCore& core, MonoTime now,
                                     const ClassicLeaveRequest& request);

}  // namespace varve::server

#endif  // VARVE_SERVER_GROUPS_CLASSIC_PROTOCOL_H_
