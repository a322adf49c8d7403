// LocalReplica: the view of a replica that the components of a Partition share.
#ifndef VARVE_SERVER_PARTITION_LOG_LOCAL_REPLICA_H_
#define VARVE_SERVER_PARTITION_LOG_LOCAL_REPLICA_H_

#include <memory>
#include <set>
#include <string>
#include <utility>

#include "absl/status/status.h"
#include "common/env/clock.h"
#include "common/env/event_sink.h"
#include "common/env/executor.h"
#include "common/log/archive_list.h"
#include "raft/shell/group.h"
#include "server/api/messages.h"
#include "storage/partition_log.h"

namespace varve::server {

class Archive;
class ClusterView;
class ReplicationThrottle;
class StateKeeper;

// Gives access to the replica's log, Raft group and derived state, and answers the questions that
// follow from them: who leads, what is committed, which followers keep up. Confined to the shard.
// The Partition owns the parts, and destroys this object together with its components.
class LocalReplica {
 public:
  struct Parts {
    GroupId group;
    ReplicaId self;
    storage::PartitionLog& log;
    raft::Group& raft;
    StateKeeper& state;
    const ClusterView& view;
    Executor& shard;
    const Clock& clock;
    std::string_view data_path;
    ReplicationThrottle* throttle = nullptr;
    Archive* archive = nullptr;
  };
  explicit LocalReplica(const Parts& parts)
      : parts_(parts), durable_commit_(parts.log.commit_index()) {}

  [[nodiscard]] GroupId group() const { return parts_.group; }
  [[nodiscard]] ReplicaId self() const { return parts_.self; }
  [[nodiscard]] storage::PartitionLog& log() const { return parts_.log; }
  [[nodiscard]] raft::Group& raft() const { return parts_.raft; }
  [[nodiscard]] const raft::Core& core() const { return parts_.raft.core(); }
  [[nodiscard]] StateKeeper& state() const { return parts_.state; }
  [[nodiscard]] const ClusterView& view() const { return parts_.view; }
  [[nodiscard]] Executor& shard() const { return parts_.shard; }
  [[nodiscard]] const Clock& clock() const { return parts_.clock; }
  [[nodiscard]] EventSink& events() const;
  [[nodiscard]] ReplicationThrottle* throttle() const { return parts_.throttle; }
  // Null on a broker without an object store.
  [[nodiscard]] Archive* archive() const { return parts_.archive; }
  // An error of the log or its state, without what only the operator may learn.
  [[nodiscard]] absl::Status ForClient(const absl::Status& status) const;

  void Stop() { stopped_ = true; }
  [[nodiscard]] bool stopped() const { return stopped_; }
  // Expires when the partition is destroyed.
  [[nodiscard]] std::weak_ptr<const void> lifetime() const { return lifetime_; }
  // Wraps a callback so that it does nothing once the partition is destroyed.
  template <class Callback>
  [[nodiscard]] auto Guard(Callback callback) const {
    return [alive = lifetime(), callback = std::move(callback)](auto&&... args) mutable {
      if (!alive.expired()) callback(std::forward<decltype(args)>(args)...);
    };
  }

  // These mean the same as the methods of Partition with the same names.
  [[nodiscard]] bool serving() const { return !stopped_ && core().leadership_confirmed(); }
  [[nodiscard]] bool out_of_service() const;
  [[nodiscard]] absl::Status WhyNotServing() const;
  [[nodiscard]] LogBounds bounds() const;
  [[nodiscard]] Offset log_start() const;
  [[nodiscard]] Term leader_epoch() const { return core().term(); }
  [[nodiscard]] Index commit_index() const { return core().commit_index(); }
  [[nodiscard]] Index foldable_index() const;

  // The archived segments as far as the derived state is folded; null if there are none.
  [[nodiscard]] const std::shared_ptr<const ArchiveList>& archived() const;
  // The entry that carried that list.
  [[nodiscard]] Index archive_stated_at() const;
  // The records before this offset are not on this disk.
  [[nodiscard]] Offset local_start() const;
  // Whether the log start is known. That takes the derived state if there may be archived segments;
  // false means that the state is being loaded.
  [[nodiscard]] absl::StatusOr<bool> KnowsStart() const;
  // Whether the topic's settings say that the log may have archived segments.
  [[nodiscard]] bool tiered() const { return tiered_; }
  void SetTiered(bool tiered) { tiered_ = tiered; }
  // The epoch of this log that stands for one that a reader has seen. See LogPolicy.
  [[nodiscard]] Term OwnEpochFor(Term seen) const;
  void SetFirstOwnTerm(Term term) { first_own_term_ = term; }
  // Metadata partition only: the journal has durably recorded this commit index.
  void NoteDurableCommit(Index committed);
  [[nodiscard]] bool is_sole_voter() const;
  // True if another replica leads, or if this one does and has committed in its term.
  [[nodiscard]] bool leader_is_known() const;

  // On the leader: whether the follower replicates and is close to the commit index.
  [[nodiscard]] bool KeepsUp(const raft::Progress& follower) const;
  // This replica and the live followers that keep up.
  [[nodiscard]] std::set<ReplicaId> ReadyReplicas() const;
  // Whether another voter could take over at once.
  [[nodiscard]] bool HasReadySuccessor() const;
  // Transfers leadership to any suitable voter, if this replica leads.
  void HandOver();

 private:
  const Parts parts_;
  bool stopped_ = false;
  Index durable_commit_;
  bool tiered_ = false;
  Term first_own_term_;
  // Decoded from the derived state when its version differs.
  mutable std::string archive_version_;
  mutable std::shared_ptr<const ArchiveList> archived_;
  mutable Index archive_stated_at_;
  const std::shared_ptr<const void> lifetime_ = std::make_shared<char>();
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_LOG_LOCAL_REPLICA_H_
