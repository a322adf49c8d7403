// GroupMigration: moves a running group between Kafka's classic and consumer protocols.
// docs/internals/groups.md, "Migration", has the rules.
#ifndef VARVE_SERVER_GROUPS_GROUP_MIGRATION_H_
#define VARVE_SERVER_GROUPS_GROUP_MIGRATION_H_

#include <string>
#include "server/groups/group_core.h"
#include "server/groups/group_state.h"

namespace varve::server {

// A group that has members of both protocols is a consumer group. The coordinator assigns for its
// classic members too, and each of them joins and syncs without waiting for the others.
//
// A short-lived view of one group, with no state of its own. Its changes become durable with the
// core's. The group must be in the core's memory.
class GroupMigration {
 public:
  GroupMigration(GroupCore& core, const std::string& name)
      : core_(core), name_(name), group_(core.groups_.at(name)) {}

  // Turns a classic group into a consumer group. INCONSISTENT_GROUP_PROTOCOL, STARTING.
  absl::Status Upgrade(MonoTime now);
  // Turns a consumer group that has only classic members back; leaves any other group alone.
  void DowngradeIfDue(MonoTime now);

  // Requests of classic members to a consumer group, with the promises and errors of ClassicGroup.
  absl::Status Join(const GroupTimes& times, const ClassicJoinRequest& request,
                    const std::string& new_id, ClassicTicket ticket);
  absl::Status Sync(MonoTime now, const ClassicSyncRequest& request, ClassicTicket ticket);
  absl::Status Heartbeat(MonoTime now, const KafkaMemberId& id, int32_t generation);
  absl::Status AdmitCommit(MonoTime now, const KafkaCommit& commit);
  // Removes a member of either protocol.
  absl::Status Leave(MonoTime now, KafkaMemberId id);

 private:
  [[nodiscard]] absl::Status CheckUpgrade(const ClassicGroup& classic) const;
  [[nodiscard]] absl::Status CheckProtocols(const ClassicJoinRequest& request,
                                            const std::string& replaced) const;
  void AdoptMember(MonoTime now, const std::string& id, const ClassicMember& classic);
  void Hold(const std::string& id, const std::set<TopicPartition>& partitions, bool revoked);
  void DropClassicGroup();
  absl::StatusOr<MemberHeartbeat> PrepareJoin(const ClassicJoinRequest& request,
                                              const std::string& new_id);
  absl::StatusOr<GroupMember*> Hear(MonoTime now, const KafkaMemberId& id, int32_t generation);
  // The member id that belongs to an instance id; empty if there is none.
  [[nodiscard]] std::string MemberOfInstance(const std::string& instance) const;

  GroupCore& core_;
  const std::string& name_;
  Group& group_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_GROUPS_GROUP_MIGRATION_H_
