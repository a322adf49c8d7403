// Requests and replies of Kafka's two group protocols, independent of their wire format.
// docs/internals/groups.md has the rules.
#ifndef VARVE_SERVER_GROUPS_KAFKA_GROUP_MESSAGES_H_
#define VARVE_SERVER_GROUPS_KAFKA_GROUP_MESSAGES_H_

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "common/base/topic_partition.h"
#include "common/env/clock.h"

namespace varve::server {

struct KafkaMemberId {
  std::string member;
  std::string instance;  // group.instance.id; empty: a dynamic member
};

// --- The classic protocol

struct ClassicProtocol {
  std::string name;
  std::string metadata;  // opaque
  bool operator==(const ClassicProtocol&) const = default;
};

struct ClassicJoinRequest {
  std::string group;
  KafkaMemberId id;  // an empty member id asks for a new one
  std::string client_id;
  std::string client_host;
  Nanos session_timeout = 0;
  Nanos rebalance_timeout = 0;
  std::string protocol_type;
  std::vector<ClassicProtocol> protocols;  // the preferred one first
  // A new dynamic member first gets its id, and joins with a second request (JoinGroup 4).
  bool id_first = false;
  // The client understands ClassicJoinReply::skip_assignment (JoinGroup 9).
  bool can_skip_assignment = false;
};
struct ClassicJoinReply {
  struct Member {
    KafkaMemberId id;
    std::string metadata;
  };
  std::string member;
  bool id_only = false;  // only `member` is set; the client must join again with it
  int32_t generation = -1;
  std::string protocol_type;
  std::string protocol;
  std::string leader;
  bool skip_assignment = false;  // the leader must keep the current assignment
  std::vector<Member> members;   // for the leader only
};

struct ClassicSyncRequest {
  struct Assignment {
    std::string member;
    std::string assignment;  // opaque
  };
  std::string group;
  KafkaMemberId id;
  int32_t generation = -1;
  std::optional<std::string> protocol_type;  // checked if present
  std::optional<std::string> protocol;
  std::vector<Assignment> assignments;  // from the leader only
};
struct ClassicSyncReply {
  std::string protocol_type;
  std::string protocol;
  std::string assignment;
};

struct ClassicHeartbeatRequest {
  std::string group;
  KafkaMemberId id;
  int32_t generation = -1;
};
struct ClassicHeartbeatReply {};

struct ClassicLeaveRequest {
  std::string group;
  std::vector<KafkaMemberId> members;  // a static member may be named by its instance id alone
};
struct ClassicLeaveReply {
  std::vector<absl::Status> results;  // one for each member, in order
};

// --- The consumer protocol (KIP-848)

inline constexpr int32_t kLeaveEpoch = -1;
inline constexpr int32_t kStaticLeaveEpoch = -2;

// An absent field has not changed since the member's last heartbeat.
struct ConsumerHeartbeatRequest {
  std::string group;
  KafkaMemberId id;   // a join with an empty member id asks for a new one
  int32_t epoch = 0;  // 0 joins; kLeaveEpoch and kStaticLeaveEpoch leave
  std::string client_id;
  std::string client_host;
  std::optional<std::string> rack;
  std::optional<Nanos> rebalance_timeout;
  std::optional<std::set<std::string>> topics;
  std::optional<std::string> pattern;
  std::optional<std::string> assignor;
  std::optional<std::set<TopicPartition>> owned;
  std::string user = {};             // for Subscription::user
  uint32_t max_share_members = 200;  // The coordinator's group.share.max.size.
};
struct ConsumerHeartbeatReply {
  std::string member;
  int32_t epoch = 0;
  Nanos heartbeat_interval = 0;
  std::optional<std::vector<TopicPartition>> assignment;  // sorted; absent: unchanged
};

}  // namespace varve::server

#endif  // VARVE_SERVER_GROUPS_KAFKA_GROUP_MESSAGES_H_
