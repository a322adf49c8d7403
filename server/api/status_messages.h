// What a broker finds out about itself and about the replicas of a partition that it leads.
#ifndef VARVE_SERVER_API_STATUS_MESSAGES_H_
#define VARVE_SERVER_API_STATUS_MESSAGES_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "common/base/condition.h"
#include "common/base/types.h"
#include "common/env/clock.h"
#include "common/log/transaction_state.h"
#include "server/api/access.h"

namespace varve::server {

struct Condition {
  ConditionCode code;
  Nanos age = 0;
  std::string cause;
  NodeId node;    // that it is about; 0: none in particular
  GroupId group;  // 0: no partition
  std::string topic = {};
  PartitionId partition{};
  std::vector<NodeId> awaited = {};  // whose replicas of the partition are unreachable or behind
};

enum class Membership : uint8_t { kVoter, kLearner, kLeaving, kMissing };
enum class ReplicaState : uint8_t { kNone, kLeader, kReplicate, kProbe, kInstall };

// The fields mean what varve.v1.ReplicaStatus says of their namesakes.
struct ReplicaStatus {
  ReplicaId replica;
  Membership membership = Membership::kMissing;
  ReplicaState state = ReplicaState::kNone;
  bool live = false;
  bool in_sync = false;
  Index match;
  Index commit;
  uint64_t lag_entries = 0;
  uint64_t lag_bytes = 0;
  Nanos behind = 0;
  Nanos stalled = 0;
  bool full = false;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_API_STATUS_MESSAGES_H_
