// GroupService: what clients ask of consumer groups, in process. The fields mean what
// proto/varve/v1/group.proto says of their namesakes; its rules are in docs/internals/groups.md.
#ifndef VARVE_SERVER_API_GROUP_SERVICE_H_
#define VARVE_SERVER_API_GROUP_SERVICE_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "server/api/broker_service.h"
#include "server/groups/group_dead_letters.h"
#include "server/groups/group_types.h"
#include "server/groups/reading_position.h"

namespace varve::v1 {
class DeleteGroupOffsetsReply;
class DeleteGroupOffsetsRequest;
class DeleteGroupReply;
class DeleteGroupRequest;
class ListGroupsRequest;
class ResetOffsetsReply;
class ResetOffsetsRequest;
}  // namespace varve::v1

namespace varve::server {

struct TopicPartitions {
  std::string topic;  // replies: empty when the topic is gone
  std::optional<TopicId> id;
  std::vector<PartitionId> partitions;
};

struct HeartbeatRequest {
  std::string group;
  std::string member;
  uint64_t session = 0;
  GroupEpoch epoch;
  std::optional<Subscription> subscription;
  std::optional<std::vector<TopicPartitions>> held;
  uint64_t progress = 0;
  Nanos max_wait = 0;
  bool rejoin = false;
  std::vector<std::string> required_features;
};
struct HeartbeatReply {
  GroupEpoch epoch;
  std::optional<std::vector<TopicPartitions>> assignment;
  Nanos heartbeat_interval = 0;
};

struct LeaveGroupRequest {
  std::string group;
  std::string member;
  uint64_t session = 0;
  std::vector<std::string> required_features;
};
struct LeaveGroupReply {};

struct CommitOffsetsRequest {
  struct Item {
    std::string topic;
    std::optional<TopicId> id;
    PartitionId partition;
    Offset offset;
    std::string metadata;
    uint32_t leader_epoch = 0;
    std::vector<int64_t> dead_letters = {};
  };
  std::string group;
  std::string member;
  uint64_t session = 0;
  GroupEpoch epoch;
  uint64_t number = 0;
  std::vector<Item> offsets;
  std::optional<OffsetTransaction> transaction;
  std::vector<std::string> required_features;
};
struct CommitOffsetsReply {
  struct Result {
    std::string topic;
    PartitionId partition;
    absl::Status status;
  };
  std::vector<Result> results;
};

struct FetchOffsetsRequest {
  std::string group;
  std::vector<TopicPartitions> topics;  // empty: all that there are
  std::vector<std::string> required_features;
};
struct FetchedOffset {
  std::string topic;
  TopicId id;
  PartitionId partition;
  std::optional<CommittedOffset> committed;  // absent: none
  absl::Status status;
};
struct FetchOffsetsReply {
  std::vector<FetchedOffset> offsets;
};

struct GroupSummary {
  std::string group;
  size_t members = 0;
  bool stable = true;
  GroupType type = GroupType::kNone;
  ClassicHeader classic = {};  // of its last classic members, if it has had any
  bool was_assigned = false;   // it has had members whose partitions the coordinator assigned
};
struct ListGroupsReply {
  std::vector<GroupSummary> groups;
  std::string next_page_token;
};

struct DescribeGroupRequest {
  std::string group;
  std::vector<std::string> required_features;
  bool members_only = false;  // the reply has no partitions, and no leader is asked for their lag
};
struct DescribedMember {
  std::string member;
  std::string client_id;
  GroupEpoch epoch;
  WallTime joined;
  Subscription subscription;
  std::vector<TopicPartitions> assigned;
  std::vector<TopicPartitions> giving_up;
  std::vector<TopicPartitions> awaited;
  Nanos silent = 0;
  ConsumerDetails kafka;  // of a member of either Kafka protocol
  // Of a classic member, as it and the leader sent them. `subscription` and `assigned` hold what
  // they say if the protocol type is "consumer".
  std::string classic_metadata;
  std::string classic_assignment;
};
struct DescribedPartition {
  FetchedOffset committed;
  std::string member;  // empty: nobody
  // Absent: the partition's leader did not answer.
  std::optional<int64_t> lag_records;
  Nanos lag = 0;  // since the first of them was appended
  std::optional<PendingOffset> pending = {};
  // Where the lag begins. Absent if a share group has no start offset.
  std::optional<ReadingPosition> position = {};
};
struct DescribeGroupReply {
  GroupSummary summary;
  ConsumerGroupId id;
  GroupEpoch epoch;
  Assignor assignor = Assignor::kSticky;
  std::vector<DescribedMember> members;
  std::vector<DescribedPartition> partitions;
  GroupDeadLetters dead_letters = {};
};

class KafkaGroupService;
class ShareGroupService;

// Threads and replies as for BrokerService. Whoever does not coordinate the group answers
// NOT_LEADER.
class GroupService {
 public:
  virtual ~GroupService() = default;
  virtual void Heartbeat(RequestContext context, HeartbeatRequest request,
                         Reply<HeartbeatReply> reply) = 0;
  virtual void LeaveGroup(RequestContext context, LeaveGroupRequest request,
                          Reply<LeaveGroupReply> reply) = 0;
  virtual void CommitOffsets(RequestContext context, CommitOffsetsRequest request,
                             Reply<CommitOffsetsReply> reply) = 0;
  virtual void FetchOffsets(RequestContext context, FetchOffsetsRequest request,
                            Reply<FetchOffsetsReply> reply) = 0;
  virtual void ListGroups(RequestContext context, v1::ListGroupsRequest request,
                          Reply<ListGroupsReply> reply) = 0;
  virtual void DescribeGroup(RequestContext context, DescribeGroupRequest request,
                             Reply<DescribeGroupReply> reply) = 0;
  virtual void ResetOffsets(RequestContext context, v1::ResetOffsetsRequest request,
                            Reply<v1::ResetOffsetsReply> reply) = 0;
  virtual void DeleteGroup(RequestContext context, v1::DeleteGroupRequest request,
                           Reply<v1::DeleteGroupReply> reply) = 0;
  virtual void DeleteGroupOffsets(RequestContext context, v1::DeleteGroupOffsetsRequest request,
                                  Reply<v1::DeleteGroupOffsetsReply> reply) = 0;
  // The calls of Kafka clients, for the same groups.
  virtual KafkaGroupService& kafka() = 0;
  // Share groups, and the settings of all groups.
  virtual ShareGroupService& share() = 0;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_API_GROUP_SERVICE_H_
