// LocalGroupService: GroupService by the coordinators of this broker.
#ifndef VARVE_SERVER_SERVICE_LOCAL_GROUP_SERVICE_H_
#define VARVE_SERVER_SERVICE_LOCAL_GROUP_SERVICE_H_

#include <atomic>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "server/api/group_service.h"
#include "server/controller/controller.h"
#include "server/coordinator/group_coordinator.h"
#include "server/partition/partition_host.h"
#include "server/service/admission.h"
#include "server/service/coordinator_route.h"
#include "server/service/kafka_group_calls.h"
#include "server/service/offset_lookup.h"
#include "server/service/share_group_calls.h"

namespace varve::server {

// All references outlive the service.
struct LocalGroupServiceParts {
  const Clock& clock;
  Gate& gate;
  BrokerMetrics& metrics;
  const Catalogue& catalogue;
  PartitionHost& host;
  OffsetLookup lookup;
  GroupLinks links;
  BrokerService& broker;
  // As in LocalServiceParts.
  std::function<Controller*()> controller;
};

struct OffsetsReset;
struct OffsetsFetch;

// group_calls.cc: members; group_offset_calls.cc and group_reset_calls.cc: offsets;
// group_admin_calls.cc: groups. Names
// become ids here, and ids names again; the coordinators know ids alone.
class LocalGroupService final : public GroupService {
 public:
  explicit LocalGroupService(LocalGroupServiceParts parts)
      : parts_(std::move(parts)),
        route_(InternalTopicNamed(kGroupsTopic), parts_.catalogue, parts_.host, parts_.controller) {
  }

  void Heartbeat(RequestContext context, HeartbeatRequest request,
                 Reply<HeartbeatReply> reply) override;
  void LeaveGroup(RequestContext context, LeaveGroupRequest request,
                  Reply<LeaveGroupReply> reply) override;
  void CommitOffsets(RequestContext context, CommitOffsetsRequest request,
                     Reply<CommitOffsetsReply> reply) override;
  void FetchOffsets(RequestContext context, FetchOffsetsRequest request,
                    Reply<FetchOffsetsReply> reply) override;
  void ListGroups(RequestContext context, v1::ListGroupsRequest request,
                  Reply<ListGroupsReply> reply) override;
  void DescribeGroup(RequestContext context, DescribeGroupRequest request,
                     Reply<DescribeGroupReply> reply) override;
  void ResetOffsets(RequestContext context, v1::ResetOffsetsRequest request,
                    Reply<v1::ResetOffsetsReply> reply) override;
  void DeleteGroup(RequestContext context, v1::DeleteGroupRequest request,
                   Reply<v1::DeleteGroupReply> reply) override;
  void DeleteGroupOffsets(RequestContext context, v1::DeleteGroupOffsetsRequest request,
                          Reply<v1::DeleteGroupOffsetsReply> reply) override;
  KafkaGroupService& kafka() override { return kafka_; }
  ShareGroupService& share() override { return share_; }

 private:
  template <class T, class Request>
  PendingRef<T> Admit(const RequestContext& context, Rpc rpc, const Request& request,
                      Reply<T> reply) {
    return Admission{parts_.gate, parts_.metrics, parts_.clock, parts_.host.requests()}.Admit(
        context, rpc, request, std::move(reply));
  }
  // Waits for transactions that are not decided.
  void FetchWhenDecided(std::shared_ptr<OffsetsFetch> fetch, PendingRef<FetchOffsetsReply> pending);
  [[nodiscard]] FetchOffsetsReply LookUpOffsets(const Group* group,
                                                const OffsetsFetch& fetch) const;
  void AddLag(DescribeGroupReply described, PendingRef<DescribeGroupReply> pending) const;
  void LookUpReset(std::shared_ptr<OffsetsReset> reset, PendingRef<v1::ResetOffsetsReply> answer);
  void FinishReset(std::shared_ptr<OffsetsReset> reset, PendingRef<v1::ResetOffsetsReply> answer);
  [[nodiscard]] DescribeGroupReply Describe(const GroupCore& core,
                                            const DescribeGroupRequest& request, const Group& group,
                                            MonoTime now) const;
  [[nodiscard]] FetchedOffset NameOffset(const TopicPartition& partition,
                                         const CommittedOffset* committed) const;

  const LocalGroupServiceParts parts_;
  const CoordinatorRoute<GroupCoordinator> route_;
  KafkaGroupCalls kafka_{parts_, route_};
  ShareGroupCalls share_{parts_, route_};
  std::atomic<uint64_t> calls_{0};  // heartbeats so far
};

// The topic of that name, and of that id if one is given. UNKNOWN_TOPIC; INVALID_TOPIC_NAME for an
// internal one.
absl::StatusOr<TopicRef> ResolveTopic(const Catalogue& catalogue, const std::string& name,
                                      const std::optional<TopicId>& id);
// About the memory of a reply that holds all offsets of the group.
size_t DescribedOffsetsBytes(const Group& group);
// The retriable error for an offset that still awaits its OffsetCheck.
absl::Status UncheckedOffset(Reason reason, const FetchedOffset& offset);
// In order of topic id and partition; a topic that is gone has no name.
std::vector<TopicPartitions> NamePartitions(const Catalogue& catalogue,
                                            const std::vector<TopicPartition>& partitions);

}  // namespace varve::server

#endif  // VARVE_SERVER_SERVICE_LOCAL_GROUP_SERVICE_H_
