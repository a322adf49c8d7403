// StateRescue: gets a replica's derived state past damaged entries.
#ifndef VARVE_SERVER_PARTITION_STATE_RESCUE_H_
#define VARVE_SERVER_PARTITION_STATE_RESCUE_H_

#include <functional>
#include <optional>
#include <vector>

#include "server/partition/entry_finder.h"
#include "server/partition/log/local_replica.h"
#include "server/partition/log/shard_timer.h"
#include "server/partition/producers/state_rebuilder.h"
#include "storage/lost_entries.h"

namespace varve::server {

// A replica cannot lead without its derived state, and a repair may need a leader. So the state
// continues with another replica's copy of the entries. It skips an entry only when every replica
// has said that it lacks it, because that step is saved and cannot be undone. A missing file
// may come back, so the state waits for it. Confined to the shard.
class StateRescue {
 public:
  // The references must outlive this object. `peers` may be null.
  StateRescue(const LocalReplica& replica, raft::GroupPeers* peers, const ReplicaGoal& goal);

  // Call when the state has changed. Does nothing unless the state has stopped at damage or a
  // failed read, or has failed on the only voter.
  void Review();
  // Whether the state has stopped at a failed read that may still pass.
  [[nodiscard]] bool AwaitsDisk() const;
  void OnPiece(const raft::Piece& piece) { finder_.OnPiece(piece); }
  void Stop();

 private:
  void ReviewSoleVoter();
  // Derives the state from all that any replica has.
  void Rebuild();
  // Answers with the first entries of the range that any replica has.
  void AskForRebuild(Index from, Index through, std::function<void(StateRebuilder::Found)> answer);
  // No replica has the entries of the gap from `from` up to, but without, `index`.
  void Search(const storage::LogGap& gap, Index from, Index index);
  void OnFound(const storage::LogGap& gap, Index from, Index index,
               const EntryFinder::Found& found);
  // Skips the entries from `from` up to `entries`, or to the end of the gap if there are none, and
  // applies `entries`. Saves the result and has the keeper load it. False if they do not fit.
  bool Continue(const storage::LogGap& gap, Index from, const std::vector<Entry>& entries);
  // Waits, unless the first readable segment start from `index` on says that no state is needed.
  void WaitOrBeginBehind(Index index);
  void SaveAndRestart(const DerivedState& state);
  void RetryLater();

  const LocalReplica& replica_;
  EntryFinder finder_;
  ShardTimer timer_;
  bool saving_ = false;  // or reading what to save
  std::optional<MonoTime> read_errors_since_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_STATE_RESCUE_H_
