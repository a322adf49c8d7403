// KafkaGroupService: the group calls whose rules differ for Kafka clients. Listing, describing and
// deleting groups are calls of GroupService. docs/internals/groups.md has the rules.
#ifndef VARVE_SERVER_API_KAFKA_GROUP_SERVICE_H_
#define VARVE_SERVER_API_KAFKA_GROUP_SERVICE_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "server/api/group_service.h"
#include "server/groups/kafka_group_messages.h"

namespace varve::server {

struct KafkaCommitRequest {
  std::string group;
  KafkaMemberId id;
  int32_t generation = -1;  // or member epoch; below 0 with an empty id: not from a member
  std::vector<CommitOffsetsRequest::Item> offsets;
  std::optional<OffsetTransaction> transaction;
  // The commit adds the group to the transaction (TxnOffsetCommit 5). Otherwise the producer must
  // have added it.
  bool joins_transaction = false;
  // A mirror commits. It passes over a partition in which a client has a
  // pending or a greater offset.
  bool copied = false;
};

struct KafkaFetchOffsetsRequest {
  std::string group;
  std::optional<std::vector<TopicPartitions>> topics;  // absent: all that have an offset
  // A pending offset is reported as UNSTABLE_OFFSET_COMMIT instead of being passed over.
  bool require_stable = false;
};

struct DeleteOffsetsRequest {
  std::string group;
  std::vector<TopicPartitions> topics;
};

// Threads and replies as for BrokerService. A broker that does not coordinate the group answers
// NOT_LEADER.
class KafkaGroupService {
 public:
  virtual ~KafkaGroupService() = default;
  // Answers when the join phase ends, which can take the group's longest rebalance timeout.
  virtual void Join(RequestContext context, ClassicJoinRequest request,
                    Reply<ClassicJoinReply> reply) = 0;
  // Answers when the leader's assignment is durable.
  virtual void Sync(RequestContext context, ClassicSyncRequest request,
                    Reply<ClassicSyncReply> reply) = 0;
  virtual void Heartbeat(RequestContext context, ClassicHeartbeatRequest request,
                         Reply<ClassicHeartbeatReply> reply) = 0;
  virtual void Leave(RequestContext context, ClassicLeaveRequest request,
                     Reply<ClassicLeaveReply> reply) = 0;
  virtual void ConsumerHeartbeat(RequestContext context, ConsumerHeartbeatRequest request,
                                 Reply<ConsumerHeartbeatReply> reply) = 0;
  virtual void CommitOffsets(RequestContext context, KafkaCommitRequest request,
                             Reply<CommitOffsetsReply> reply) = 0;
  // A partition that does not exist has no offset; that is not an error.
  virtual void FetchOffsets(RequestContext context, KafkaFetchOffsetsRequest request,
                            Reply<FetchOffsetsReply> reply) = 0;
  virtual void DeleteOffsets(RequestContext context, DeleteOffsetsRequest request,
                             Reply<CommitOffsetsReply> reply) = 0;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_API_KAFKA_GROUP_SERVICE_H_
