// PartitionHost: all partitions of this broker and the shards they belong to.
#ifndef VARVE_SERVER_PARTITION_PARTITION_HOST_H_
#define VARVE_SERVER_PARTITION_PARTITION_HOST_H_

#include <atomic>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/functional/any_invocable.h"
#include "common/env/executor.h"
#include "server/cluster/clock_watch.h"
#include "server/cluster/cluster_view.h"
#include "server/cluster/replication_throttle.h"
#include "server/partition/coordinator.h"
#include "server/partition/log/partition_metrics.h"
#include "server/partition/log/proposal_hold.h"
#include "server/partition/partition.h"
#include "server/partition/partition_census.h"
#include "server/partition/recovery_pace.h"
#include "server/partition/replica_reports.h"
#include "storage/data_directory.h"

namespace varve::server {

class Catalogue;
class LogEndCache;

// What to open or create on this broker.
struct Placement {
  PartitionOptions options;
  // Used only when the directory has no replica of the group yet; without, the log begins empty and
  // gets its entries from the others.
  std::optional<storage::Bootstrap> bootstrap;
  // False: only if it is here; a replica that goes away soon.
  bool create = true;
  // Not 0: the other replicas up to this epoch were given up, and this one continues without them.
  ReplicaEpoch abandoned_through{};
};

// Thread-safe; every callback runs on the shard of the group it is about. A group's shard is a
// function of its id and the number of shards, and never stored. The metadata partition has an
// additional shard to itself, so that the controller's long tasks delay no other partition.
class PartitionHost final : public raft::GroupRouter {
 public:
  using Done = absl::AnyInvocable<void(absl::Status)>;

  // All must outlive the host. `shards` is not empty. `seed`: of the partitions' elections.
  // The first shard stands in for `metadata` and `requests` if they are null.
  PartitionHost(storage::DataDirectory& directory, std::vector<Executor*> shards,
                const Clock& clock, ClusterView& view, const Catalogue& catalogue, uint64_t seed,
                Executor* metadata = nullptr, Executor* requests = nullptr);
  // Partitions must have been stopped (StopAll) or their shards no longer run.
  ~PartitionHost() override;

  // Where messages of the partitions that are placed from now on go to. Before the first one.
  void SetPeers(raft::GroupPeers* peers) { peers_ = peers; }
  void Deliver(std::vector<raft::Message> messages) override;
  void DeliverPieces(std::vector<raft::PieceMessage> pieces) override;
  void Tell(std::vector<raft::PeerNews> news) override;
  void TellAll(raft::PeerNews::Kind kind, NodeId node) override;
  // Runs `use` for each partition, on its shard, and then `done` on the last shard to finish.
  void ForEach(
      std::function<void(Partition&)> use, Task done = [] {});

  // Where replicas tell of themselves, from the partitions on that are placed after it.
  void SetReports(ReplicaReports* reports) { reports_ = reports; }

  // Whom leaders of partitions ask about transactions. Before the first partition is placed.
  void SetEnlister(Enlister* enlister) { enlister_ = enlister; }
  // Before the first partition is placed.
  void SetArchive(Archive* archive) { archive_ = archive; }
  void SetIndexStore(std::shared_ptr<IndexStore> store) { index_store_ = std::move(store); }
  [[nodiscard]] bool has_archive() const { return archive_ != nullptr; }
  void SetClientLimits(std::shared_ptr<ClientLimits> limits) { client_limits_ = std::move(limits); }
  // Before the first partition is placed.
  void SetCoordinators(MakeCoordinator make) { make_coordinator_ = std::move(make); }
  // Of that partition, on its shard; null when it is not here or has none.
  [[nodiscard]] Coordinator* FindCoordinator(GroupId group) const;

  // Opens the group's log, or creates it, and starts the partition. Placing what is already here
  // gives it policy and goal. A replica of a lower epoch than the placement's stays, and takes part
  // as far as it can, until a message of the group comes for its successor: that becomes a member
  // only when the removal of the former is committed. Then its data goes and the successor begins.
  // One whose epoch was lost is suspect, and is told as of the placement's. `done` gets the error
  // of storage, if any, and does not wait for a successor.
  void Place(Placement placement, Done done);
  // Stops the replica and removes its data for good, if its epoch is at most `through`; `done` when
  // that is durable. OK when no such replica is here.
  void Remove(GroupId group, ReplicaEpoch through, Done done);
  // From now on no replica here begins to lead, if another one can, and up to `leaders` more hand
  // over. `done`, on some shard, with how many groups are led here that another voter could lead.
  void Drain(size_t leaders, absl::AnyInvocable<void(size_t)> done);

  // Runs `use` on the group's shard, with null when the group is not here.
  void With(GroupId group, absl::AnyInvocable<void(Partition*)> use);
  // Why With found no partition: SHUTTING_DOWN while the broker stops, NOT_LEADER when another
  // broker leads it, UNKNOWN_TOPIC when its topic is gone, else LEADER_UNKNOWN. A client must not
  // take a stopping broker for a deleted topic.
  [[nodiscard]] absl::Status WhyMissing(GroupId group) const;
  [[nodiscard]] Executor& ShardOf(GroupId group) const;
  // `index` is below shard_count(), or equal to it for the metadata shard.
  [[nodiscard]] Executor& ShardAt(size_t index) const { return *shards_.at(index)->executor; }
  // Runs what belongs to a request and to no partition: deadlines, quota pauses, and answers that
  // must not come within the call. Its tasks must be short.
  [[nodiscard]] Executor& requests() const { return requests_; }
  // Only on the group's shard.
  [[nodiscard]] Partition* Find(GroupId group) const;
  // On the group's shard: the cache that all partitions of that shard share.
  [[nodiscard]] LogEndCache& LogEndsOf(GroupId group) const { return *ShardFor(group).log_ends; }

  // Stops and closes every partition; `done` runs (on some shard) when all logs are destroyed.
  void StopAll(Task done);
  [[nodiscard]] ClockWatch& clock_watch() { return clock_watch_; }
  [[nodiscard]] ProposalHold& hold() { return hold_; }
  [[nodiscard]] uint64_t recovery_number() const { return directory_.recovery_number(); }
  [[nodiscard]] RecoveryPace& recovery_pace() { return recovery_pace_; }
  [[nodiscard]] ReplicationThrottle& throttle() { return throttle_; }
  // Counts what is here now, shard by shard: `take` runs on each shard with its index, as ShardAt
  // has it. A shard that stands still answers when it runs again; one whose partitions were stopped
  // may not answer.
  void Count(std::function<void(size_t shard, const PartitionCensus&)> take);
  // Without the metadata shard.
  [[nodiscard]] size_t shard_count() const { return shards_.size() - 1; }
  // Sums of the shards' cells. On any thread.
  [[nodiscard]] PartitionTotals Totals() const;
  // Makes up at once for what a pause of retention held back.
  void ReviewRetention();
  [[nodiscard]] const ClusterView& view() const { return view_; }
  [[nodiscard]] EventSink& events() const { return view_.events(); }
  [[nodiscard]] uint64_t size() const { return size_.load(std::memory_order_relaxed); }

 private:
  // Everything here is confined to one shard.
  struct Shard {
    Executor* executor = nullptr;
    PartitionMetrics metrics;
    std::shared_ptr<LogEndCache> log_ends;
    std::map<GroupId, std::unique_ptr<Partition>> partitions;
    absl::flat_hash_map<GroupId, Partition*> index;  // of `partitions`; never iterated
    std::map<GroupId, std::unique_ptr<Coordinator>> coordinators;  // go first
    std::map<GroupId, Placement> successors;  // that wait for a message (see Place)
    // Groups that are being created or removed, and what waits until that is done.
    std::set<GroupId> changing;
    std::map<GroupId, std::vector<Task>> waiting;
  };
  [[nodiscard]] size_t IndexOf(GroupId group) const;
  [[nodiscard]] Shard& ShardFor(GroupId group) const;
  void PlaceOnShard(Shard& shard, Placement placement, Done done);
  void ForceSoleVoter(Shard& shard, Placement placement, Done done);
  void OpenAsSoleVoter(Shard& shard, const Placement& placement,
                       std::unique_ptr<storage::PartitionLog> log, Done done);
  void BeginSuccessorIfCalled(Shard& shard, GroupId group,
                              const std::vector<raft::Message>& messages);
  void Create(Shard& shard, Placement placement, Done done);
  void RemoveOnShard(Shard& shard, GroupId group, ReplicaEpoch through, Done done);
  void RemoveData(Shard& shard, GroupId group, Done done);
  // Closes what is open of the group; whether it had a partition.
  bool ClosePartition(Shard& shard, GroupId group);
  // Runs `task` now, or when the change of the group that is under way is done.
  void WhenUnchanging(Shard& shard, GroupId group, Task task);
  void EndChange(Shard& shard, GroupId group);
  void OnCreated(Shard& shard, PartitionOptions options,
                 absl::StatusOr<std::unique_ptr<storage::PartitionLog>> log, Done done);
  void Adopt(Shard& shard, const PartitionOptions& options,
             std::unique_ptr<storage::PartitionLog> log);

  storage::DataDirectory& directory_;
  const Clock& clock_;
  ClusterView& view_;
  const Catalogue& catalogue_;
  const uint64_t seed_;
  Executor& requests_;
  raft::GroupPeers* peers_ = nullptr;
  ReplicaReports* reports_ = nullptr;
  Enlister* enlister_ = nullptr;
  Archive* archive_ = nullptr;
  std::shared_ptr<IndexStore> index_store_;
  MakeCoordinator make_coordinator_;
  ClockWatch clock_watch_;
  RecoveryPace recovery_pace_;
  ProposalHold hold_;
  std::vector<std::shared_ptr<Shard>> shards_;  // the metadata shard is the last
  std::atomic<uint64_t> size_{0};
  std::atomic<bool> stopping_{false};
  std::atomic<bool> draining_{false};
  std::shared_ptr<ClientLimits> client_limits_;
  ReplicationThrottle throttle_{catalogue_, view_, clock_};
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_PARTITION_HOST_H_
