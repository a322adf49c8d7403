// Consumer groups as an administrator sees them.
#ifndef VARVE_GROUP_H_
#define VARVE_GROUP_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "varve/cluster_status.h"
#include "varve/reader.h"
#include "varve/status.h"

namespace varve {
inline namespace v0 {

enum class GroupState {
  kUnknown,      // of a newer broker
  kEmpty,        // no members; only a group that Kafka clients alone have used expires
  kRebalancing,  // some member has yet to give up or to get partitions
  kStable,
};

struct GroupSummary {
  std::string group;
  GroupState state = GroupState::kUnknown;
  uint32_t members = 0;
  // The protocol of its members: "native", or Kafka's "classic" or "consumer". Empty without
  // members. A Kafka share group has the type "share", with or without members.
  std::string type = {};
};

struct GroupSurvey {
  std::vector<GroupSummary> groups;      // in order of name
  std::vector<BrokerStatus> unanswered;  // whose groups are missing, unless others have them by now
};

struct GroupMember {
  std::string member;
  std::string client_id;
  uint64_t epoch = 0;
  int64_t joined_ms = 0;
  uint32_t silent_ms = 0;  // since its last heartbeat
  std::vector<std::string> topics;
  std::string pattern;
  std::vector<TopicPartition> assigned;
  std::vector<TopicPartition> giving_up;  // taken from it, and not given up yet
  std::vector<TopicPartition> awaited;    // it gets them when others have given them up
  std::string instance_id = {};           // group.instance.id of a static Kafka member
  std::string client_host = {};           // of a Kafka member
  bool is_loop = false;  // It is Run or Transform, and so gets the dead letters that are sent back.
};

struct GroupPartition {
  TopicPartition partition;
  int64_t committed = -1;  // -1: nothing was; of a share group: its start offset
  int64_t committed_ms = 0;
  std::string metadata;
  std::string member;  // who has it; empty: nobody, or the group is a share group
  // Up to the high watermark, less the records that a share group has finished. Absent while the
  // partition's leader does not answer, or a share group has no start offset.
  std::optional<int64_t> lag_records;
  std::optional<int64_t> lag_ms;  // since the first of these records was appended
  // What an open transaction makes of `committed` when it commits; until then nobody else does.
  struct Pending {
    int64_t offset = 0;
    std::string transactional_id;
  };
  std::optional<Pending> pending = {};
};

struct GroupDescription {
  GroupSummary summary;
  uint64_t id = 0;
  uint64_t epoch = 0;    // of a classic group: its generation
  std::string assignor;  // "sticky", "uniform", "range"; of a classic group: what its members chose
  std::vector<GroupMember> members;
  std::vector<GroupPartition> partitions;
  std::string protocol_type = {};  // of a classic group: "consumer", "connect" or any other
  uint64_t dead_letters = 0;       // that Run and Transform have made since the group was created
  std::vector<std::string> dead_letter_topics = {};  // the last 16 that they have named
  bool last_member_was_loop = false;                 // of a group without members
};

struct OffsetReset {
  std::string topic;
  std::vector<uint32_t> partitions = {};  // empty: all; an offset or a shift needs them named
  StartPosition to = {};
  std::optional<int64_t> shift = {};  // instead of `to`: from the committed offset on
};

struct OffsetResetResult {
  TopicPartition partition;
  int64_t former_offset = -1;
  int64_t offset = -1;
  Status status;  // of this partition alone
};

}  // namespace v0
}  // namespace varve

#endif  // VARVE_GROUP_H_
