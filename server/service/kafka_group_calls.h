// KafkaGroupCalls: KafkaGroupService by the coordinators of this broker.
#ifndef VARVE_SERVER_SERVICE_KAFKA_GROUP_CALLS_H_
#define VARVE_SERVER_SERVICE_KAFKA_GROUP_CALLS_H_

#include <string>

#include "server/api/kafka_group_service.h"
#include "server/coordinator/group_coordinator.h"
#include "server/service/coordinator_route.h"

namespace varve::server {

struct KafkaGroupCall;
struct LocalGroupServiceParts;

// Kafka's rule, which also holds for share groups. Errors: INVALID_GROUP_NAME.
absl::Status CheckKafkaGroupName(const std::string& name);

// Admits each request, translates topic names into ids, and hands the request to the shard of the
// group's coordinator, which answers when the result is durable. Thread-safe. Owned by
// LocalGroupService, whose parts and route it uses.
class KafkaGroupCalls final : public KafkaGroupService {
 public:
  KafkaGroupCalls(const LocalGroupServiceParts& parts,
                  const CoordinatorRoute<GroupCoordinator>& route)
      : parts_(parts), route_(route) {}

  void Join(RequestContext context, ClassicJoinRequest request,
            Reply<ClassicJoinReply> reply) override;
  void Sync(RequestContext context, ClassicSyncRequest request,
            Reply<ClassicSyncReply> reply) override;
  void Heartbeat(RequestContext context, ClassicHeartbeatRequest request,
                 Reply<ClassicHeartbeatReply> reply) override;
  void Leave(RequestContext context, ClassicLeaveRequest request,
             Reply<ClassicLeaveReply> reply) override;
  void ConsumerHeartbeat(RequestContext context, ConsumerHeartbeatRequest request,
                         Reply<ConsumerHeartbeatReply> reply) override;
  void CommitOffsets(RequestContext context, KafkaCommitRequest request,
                     Reply<CommitOffsetsReply> reply) override;
  void FetchOffsets(RequestContext context, KafkaFetchOffsetsRequest request,
                    Reply<FetchOffsetsReply> reply) override;
  void DeleteOffsets(RequestContext context, DeleteOffsetsRequest request,
                     Reply<CommitOffsetsReply> reply) override;

 private:
  // Runs `use(coordinator, answer)` on the coordinator's shard, unless the request is refused.
  template <class T, class Use>
  void Route(const RequestContext& context, KafkaGroupCall call, Reply<T> reply, Use use);

  const LocalGroupServiceParts& parts_;
  const CoordinatorRoute<GroupCoordinator>& route_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_SERVICE_KAFKA_GROUP_CALLS_H_
