// InsyncGuard: enforces a min.insync.replicas that exceeds Raft's majority.
#ifndef VARVE_SERVER_PARTITION_INSYNC_GUARD_H_
#define VARVE_SERVER_PARTITION_INSYNC_GUARD_H_

#include <cstddef>
#include <list>

#include "absl/status/status.h"
#include "server/partition/log/append_outcome.h"
#include "server/partition/log/local_replica.h"
#include "server/partition/log/shard_timer.h"
#include "server/partition/replica_health.h"

namespace varve::server {

// Raft still commits with a majority. This class holds a committed batch's acknowledgement back
// until enough voters have the batch on disk. Confined to the shard.
class InsyncGuard {
 public:
  InsyncGuard(const LocalReplica& replica, const ReplicaHealth& health)
      : replica_(replica), health_(health), timer_(replica.shard(), replica.clock()) {}

  // Call this before an append. As in Kafka, `min_insync` counts as at most `assigned`, the number
  // of the partition's replicas. If too few are in sync, it returns OVERLOADED, which all released
  // clients retry. Otherwise it makes `done` wait for them. If they fall behind or the leader
  // changes, `done` gets OUTCOME_UNKNOWN with the detail "required_replicas".
  absl::Status Admit(size_t min_insync, size_t assigned, AppendDone* done);
  // Call this when a replica may have synced more, when the role changes, and after a stop.
  void Review();

 private:
  struct Held {
    size_t required;
    Index index;  // at or after the batch
    MonoTime since;
    absl::StatusOr<AppendOutcome> outcome;
    AppendDone done;
  };

  [[nodiscard]] size_t VotersInSync() const;
  [[nodiscard]] size_t VotersWith(Index index) const;

  const LocalReplica& replica_;
  const ReplicaHealth& health_;
  std::list<Held> held_;  // in order of index
  ShardTimer timer_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_INSYNC_GUARD_H_
