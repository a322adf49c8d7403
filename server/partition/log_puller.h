// LogPuller: fetches a part of a log from another replica, piece by piece, into staged files.
#ifndef VARVE_SERVER_PARTITION_LOG_PULLER_H_
#define VARVE_SERVER_PARTITION_LOG_PULLER_H_

#include <memory>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "common/env/clock.h"
#include "common/env/executor.h"
#include "common/env/lifetime.h"
#include "raft/shell/group_peers.h"
#include "server/cluster/replication_throttle.h"
#include "server/partition/log/shard_timer.h"
#include "server/partition/recovery_pace.h"
#include "storage/log/staged_log.h"

namespace varve::server {

// Confined to the shard of the group; `done` runs there, never from within a call. One pull at a
// time; what the other replica sends is verified entry by entry before it is staged.
class LogPuller {
 public:
  // The finished files; UNAVAILABLE-like errors (TIMEOUT) when the other replica does not answer or
  // has not got the entries, else those of StagedLog.
  using Done = absl::AnyInvocable<void(absl::StatusOr<std::unique_ptr<storage::StagedLog>>)>;

  // All must outlive the puller. `pace`: null: as fast as the other replica sends.
  LogPuller(GroupId group, ReplicaId self, raft::GroupPeers& peers, Executor& shard,
            const Clock& clock, RecoveryPace* pace = nullptr,
            ReplicationThrottle* throttle = nullptr);
  ~LogPuller();

  // Entries [first, last] from `from` into `staged`; `with_state`: and the newest derived state
  // that is saved there of one of them, if there is any. A pull under way is given up, without an
  // answer.
  void Pull(ReplicaId from, Index first, Index last, bool with_state,
            std::unique_ptr<storage::StagedLog> staged, Done done);
  void Cancel();
  [[nodiscard]] bool pulling() const { return staged_ != nullptr; }
  [[nodiscard]] uint64_t staged_bytes() const { return pulling() ? staged_bytes_ : 0; }

  void OnPiece(raft::Piece piece);
  void OnStatePiece(raft::StatePiece piece);

 private:
  void AskWhenDue();
  void Ask(Nanos repeat_after);
  void Send(Nanos repeat_after, MonoTime give_up);
  // What is asked for next.
  [[nodiscard]] raft::PieceMessage Question() const;
  void OnStaged(const absl::Status& status);
  void Seal();
  void Finish(absl::Status status);

  const GroupId group_;
  const ReplicaId self_id_;
  raft::GroupPeers& peers_;
  Executor& shard_;
  const Clock& clock_;
  RecoveryPace* const pace_;
  ReplicationThrottle* const throttle_;

  uint64_t token_ = 0;  // of the question under way
  ReplicaId from_;
  Index first_, next_, last_;
  bool with_state_ = false;          // still to come, behind the entries
  Index state_of_;                   // entry of the state that is coming
  std::string state_;                // as far as it is here
  std::optional<uint64_t> edition_;  // of the first piece
  MonoTime due_;                     // of the next piece
  bool staging_ = false;
  uint64_t staged_bytes_ = 0;
  std::unique_ptr<storage::StagedLog> staged_;  // null: no pull
  Done done_;
  ShardTimer timer_{shard_, clock_};
  Lifetime lifetime_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_LOG_PULLER_H_
