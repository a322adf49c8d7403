// ReplicaSyncProbe: tells a rolling restart whether this broker's partitions are fully replicated.
#ifndef VARVE_SERVER_PROCESS_REPLICA_SYNC_PROBE_H_
#define VARVE_SERVER_PROCESS_REPLICA_SYNC_PROBE_H_

#include <memory>
#include <string>

namespace varve::server {

class PartitionHost;

// Thread-safe. Callers need no login, so the shards check their replicas at most once a second, and
// the answer names no topic.
class ReplicaSyncProbe {
 public:
  ReplicaSyncProbe();

  // Returns an empty string if all replicas are in sync. Blocks for at most half a second.
  std::string FindProblem(PartitionHost& partitions);

 private:
  struct State;
  const std::shared_ptr<State> state_;  // shared with the shards, which may answer late
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PROCESS_REPLICA_SYNC_PROBE_H_
