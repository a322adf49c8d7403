// What the requests about groups and the coordinator's state both use.
#ifndef VARVE_SERVER_GROUPS_GROUP_TYPES_H_
#define VARVE_SERVER_GROUPS_GROUP_TYPES_H_

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "common/base/types.h"
#include "common/env/clock.h"
#include "common/log/transaction_state.h"
#include "server/groups/assignor.h"
#include "server/groups/group_dead_letters.h"
#include "server/groups/offset_history.h"

namespace varve::server {

// A consumer group, for ever: a deleted one that is created again is another one. Not to be taken
// for GroupId, which is a Raft group.
using ConsumerGroupId = StrongInt<struct ConsumerGroupIdTag, uint64_t>;
// Grows within a group with every change of what some member holds; 0: none yet.
using GroupEpoch = StrongInt<struct GroupEpochTag, uint64_t>;

// Values as in varve.state.v1. Any other is a newer version's: GroupCore::CheckType. A share group
// keeps its type when it has no members.
enum class GroupType : int32_t { kNone = 0, kNative = 1, kClassic = 2, kConsumer = 3, kShare = 4 };
// "native", "classic", "consumer", "share"; empty for any other.
std::string_view NameOf(GroupType type);

// Values as in varve.state.v1.
enum class ClassicState : uint8_t { kEmpty, kPreparingRebalance, kCompletingRebalance, kStable };

// The part of a classic group that is stored with the group and outlives its members.
struct ClassicHeader {
  ClassicState state = ClassicState::kEmpty;
  int32_t generation = 0;
  std::string protocol_type;
  std::string protocol;
  std::string leader;
  bool operator==(const ClassicHeader&) const = default;
};

// What a member of Kafka's consumer protocol (KIP-848) has in addition to a native member.
struct ConsumerDetails {
  std::string instance_id;  // empty: a dynamic member
  std::string rack;
  std::string client_host;
  bool away = false;  // a static member that has left; its partitions wait for its successor
  // The assignors of a member that speaks the classic protocol (group_migration.h); otherwise
  // empty.
  std::vector<std::string> classic_protocols = {};
  bool operator==(const ConsumerDetails&) const = default;
};

struct Subscription {
  std::set<std::string> topics;
  std::string pattern;  // RE2; empty: none
  Assignor assignor = Assignor::kSticky;
  Nanos session_timeout = 0;
  Nanos progress_timeout = 0;
  Nanos disconnect_timeout = 0;  // 0: as the session timeout
  // The pattern matches only topics that this user may describe from this address. Empty: all.
  std::string user = {};
  std::string address = {};
  std::optional<ManagedLoop> loop = {};
  bool operator==(const Subscription&) const = default;
};

// No partition has the leader epoch 0, so 0 means "unknown". A Kafka client may commit it all the
// same, and this value, which is above every term, stands for it.
inline constexpr uint32_t kKafkaLeaderEpochZero = uint32_t{1} << 31;

struct CommittedOffset {
  Offset offset;
  std::string metadata;
  uint32_t leader_epoch = 0;
  WallTime committed;
  GroupEpoch holder;  // Holding::since of who committed; 0: nobody's
  uint64_t number = 0;
  Index metadata_index = {};  // the topic existed at this metadata entry; 0: not recorded
  bool copied = false;        // a mirror has committed it; feature level 10
  OffsetHistory history = {};
  bool operator==(const CommittedOffset&) const = default;
};

// The transaction that offsets are committed in.
struct OffsetTransaction {
  std::string id;
  ProducerPair pair;
  // The lowest decision number of a marker that ends it; 0 unless its producer keeps its epoch. The
  // coordinator sets it from the permit.
  uint64_t number = 0;
  bool operator==(const OffsetTransaction&) const = default;
};

// What a transaction that is not decided will make of a committed offset.
struct PendingOffset {
  CommittedOffset offset;
  OffsetTransaction transaction;
  // Offsets that other open transactions committed before this one, the oldest first. Only Kafka
  // clients commit over a pending offset.
  std::vector<PendingOffset> earlier = {};
  uint64_t dead_letters = 0;  // The group counts them if the transaction commits.
  bool operator==(const PendingOffset&) const = default;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_GROUPS_GROUP_TYPES_H_
