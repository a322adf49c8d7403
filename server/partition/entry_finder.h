// EntryFinder: asks the other replicas for entries that this one cannot read.
#ifndef VARVE_SERVER_PARTITION_ENTRY_FINDER_H_
#define VARVE_SERVER_PARTITION_ENTRY_FINDER_H_

#include <cstdint>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "raft/shell/group_peers.h"
#include "server/partition/log/local_replica.h"
#include "server/partition/log/partition_types.h"
#include "server/partition/log/shard_timer.h"

namespace varve::server {

// The voters and learners on other brokers.
std::vector<ReplicaId> OtherMembers(const LocalReplica& replica);

// Whether a finder has sent this request.
bool IsSearch(const raft::PieceRequest& request);
// The answer to a search which states that the entries from its first one up to, but without,
// `next` are not here. It counts towards their loss.
std::vector<Entry> LackingUntil(const raft::PieceRequest& request, Index next);

// Runs one search at a time. Confined to the shard; `done` never runs within the call.
class EntryFinder {
 public:
  struct Found {
    std::vector<Entry> entries;  // The first one covers the index, and may begin before it.
    Index consistent_from;       // of the log that they come from
    bool silent = false;         // a replica that may have the entry did not answer
    Index next = {};             // if nowhere(): no replica has a sought entry before this one
    NodeId awaited = {};         // if silent: the broker of one such replica

    [[nodiscard]] bool nowhere() const { return entries.empty() && !silent; }
  };
  using Done = absl::AnyInvocable<void(Found)>;

  // The references must outlive the finder. `peers` is null if there are no other brokers. `number`
  // is not 0, and tells the replies to the finders of one replica apart.
  EntryFinder(const LocalReplica& replica, raft::GroupPeers* peers, const ReplicaGoal& goal,
              uint8_t number);

  // Ends with the first replica that has entry `from`. A placeholder does not count.
  void Find(Index from, Index through, Done done);
  void OnPiece(const raft::Piece& piece);
  void Cancel();
  [[nodiscard]] bool busy() const { return done_ != nullptr; }

 private:
  [[nodiscard]] bool IsGivenUp(ReplicaId member) const;
  void Ask(int round);
  void Finish(Found found);

  const LocalReplica& replica_;
  raft::GroupPeers* const peers_;
  const ReplicaGoal& goal_;
  const MonoTime created_;
  uint64_t token_;
  Index from_, through_;
  Index lacking_until_;  // on every replica that has answered
  std::vector<ReplicaId> awaited_;
  Done done_;
  ShardTimer timer_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_ENTRY_FINDER_H_
