// ShareGroupCalls: ShareGroupService by the group coordinators.
#ifndef VARVE_SERVER_SERVICE_SHARE_GROUP_CALLS_H_
#define VARVE_SERVER_SERVICE_SHARE_GROUP_CALLS_H_

#include "server/api/share_group_service.h"
#include "server/coordinator/group_coordinator.h"
#include "server/coordinator/group_links.h"
#include "server/service/coordinator_route.h"

namespace varve::server {

struct LocalGroupServiceParts;
struct ShareGroupCall;
struct ShareHeartbeatOutcome;

// Admits each request, translates topic names into ids, and hands the request to the group's
// coordinator, which answers when the result is durable. Thread-safe. Owned by LocalGroupService,
// whose parts and route it uses.
class ShareGroupCalls final : public ShareGroupService {
 public:
  ShareGroupCalls(const LocalGroupServiceParts& parts,
                  const CoordinatorRoute<GroupCoordinator>& route)
      : parts_(parts), route_(route) {}

  void Heartbeat(RequestContext context, ConsumerHeartbeatRequest request,
                 Reply<ConsumerHeartbeatReply> reply) override;
  void AlterOffsets(RequestContext context, AlterShareOffsetsRequest request,
                    Reply<ShareOffsetsReply> reply) override;
  void DeleteOffsets(RequestContext context, DeleteShareOffsetsRequest request,
                     Reply<ShareOffsetsReply> reply) override;
  void GetSettings(RequestContext context, GroupSettingsRequest request,
                   Reply<GroupSettingsReply> reply) override;
  void AlterSettings(RequestContext context, GroupSettingsRequest request,
                     Reply<GroupSettingsReply> reply) override;
  void ListConfiguredGroups(RequestContext context, Reply<ConfiguredGroupsReply> reply) override;
  void ReadState(ReadShareStateRequest request, Reply<ReadShareStateReply> reply) override;
  void WriteState(WriteShareStateRequest request, Reply<WriteShareStateReply> reply) override;

 private:
  // Null if the request was refused.
  template <class T>
  PendingRef<T> Admit(const RequestContext& context, ShareGroupCall call, Reply<T> reply) const;
  // Looks up the start offsets that the heartbeat waits for, and repeats the heartbeat with them.
  void StartWindows(ConsumerHeartbeatRequest request, WallTime now, ShareHeartbeatOutcome first,
                    PendingRef<ConsumerHeartbeatReply> pending) const;
  // Repeats the call until it succeeds, or `pending` has its answer.
  template <class T, class Use>
  void CallUntilAnswered(varve::state::v1::GroupCall call, PendingRef<T> pending, Use use) const;
  void AnswerWithSettings(varve::state::v1::GroupCall call,
                          PendingRef<GroupSettingsReply> pending) const;
  void AlterIfAllowed(const RequestContext& context, varve::state::v1::GroupCall call,
                      PendingRef<GroupSettingsReply> pending) const;
  void ListFrom(uint32_t coordinator, ConfiguredGroupsReply found,
                PendingRef<ConfiguredGroupsReply> pending) const;
  [[nodiscard]] bool MayHaveSettings() const;

  const LocalGroupServiceParts& parts_;
  const CoordinatorRoute<GroupCoordinator>& route_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_SERVICE_SHARE_GROUP_CALLS_H_
