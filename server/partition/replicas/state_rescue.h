// StateRescue: gets a replica's derived state past damaged entries.
#ifndef VARVE_SERVER_PARTITION_REPLICAS_STATE_RESCUE_H_
#define VARVE_SERVER_PARTITION_REPLICAS_STATE_RESCUE_H_

#include <optional>

#include "server/partition/local_replica.h"
#include "server/partition/replicas/entry_finder.h"
#include "server/partition/shard_timer.h"

namespace varve::server {

// A replica cannot lead without its derived state, and a repair may need a leader. So the state
// continues with another replica's copy of the entries, and without them if no replica has one.
// Confined to the shard.
class StateRescue {
 public:
  // The references must outlive this object. `peers` may be null.
  StateRescue(const LocalReplica& replica, raft::GroupPeers* peers, const ReplicaGoal& goal);

  // Call when the state has changed. Does nothing unless the state has stopped at damage.
  void Review();
  void OnPiece(const raft::Piece& piece) { finder_.OnPiece(piece); }
  void Stop();

 private:
  void OnFound(Index index, const EntryFinder::Found& found);
  // Saves the state behind these entries, and has the keeper load it. False if they do not fit.
  bool ContinueWith(const std::vector<Entry>& entries);
  void RetryLater();

  const LocalReplica& replica_;
  EntryFinder finder_;
  ShardTimer timer_;
  bool saving_ = false;
  std::optional<MonoTime> silent_since_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_REPLICAS_STATE_RESCUE_H_
