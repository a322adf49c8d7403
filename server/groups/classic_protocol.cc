#include "server/groups/classic_protocol.h"

#include "server/groups/group_migration.h"
#include "server/groups/group_state.h"

namespace varve::server {
namespace {

bool IsConsumerGroup(GroupCore& core, const std::string& name) {
  const Group* group = core.Find(name);
  return group != nullptr && group->type == GroupType::kConsumer;
}

}  // namespace

absl::Status HandleClassicSync(GroupCore& core, MonoTime now, const ClassicSyncRequest& request,
                               ClassicTicket ticket) {
  if (IsConsumerGroup(core, request.group))
    return GroupMigration(core, request.group).Sync(now, request, ticket);
  return core.WithClassic(request.group,
                          [&](ClassicGroup& group) { return group.Sync(now, request, ticket); });
}

absl::Status HandleClassicBeat(GroupCore& core, MonoTime now,
                               const ClassicHeartbeatRequest& request) {
  if (IsConsumerGroup(core, request.group))
    return GroupMigration(core, request.group).Heartbeat(now, request.id, request.generation);
  return core.WithClassic(request.group, [&](ClassicGroup& group) {
    return group.Heartbeat(now, request.id, request.generation);
  });
}

ClassicLeaveReply HandleClassicLeave(GroupCore& core, MonoTime now,
                                     const ClassicLeaveRequest& request) {
  ClassicLeaveReply left;
  if (IsConsumerGroup(core, request.group)) {
    for (const KafkaMemberId& id : request.members)
      left.results.push_back(GroupMigration(core, request.group).Leave(now, id));
    return left;
  }
  const absl::Status known = core.WithClassic(request.group, [&](ClassicGroup& group) {
    left.results = group.Leave(now, request.members);
    return absl::OkStatus();
  });
  left.results.resize(request.members.size(), known);
  return left;
}

}  // namespace varve::server
