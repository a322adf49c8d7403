#include "server/partition/partition_host.h"

#include <algorithm>
#include <utility>

#include "common/base/check.h"
#include "common/base/error.h"
#include "common/env/wake_batch.h"
#include "raft/shell/shard_map.h"
#include "server/api/defect.h"
#include "server/cluster/catalogue.h"
#include "server/partition/forced_voter.h"
#include "server/partition/index/index_store.h"
#include "server/partition/log/log_end_cache.h"
#include "server/partition/missing_voters.h"

namespace varve::server {

PartitionHost::PartitionHost(storage::DataDirectory& directory, std::vector<Executor*> shards,
                             const Clock& clock, ClusterView& view, const Catalogue& catalogue,
                             uint64_t seed, Executor* metadata, Executor* requests)
    : directory_(directory),
      clock_(clock),
      view_(view),
      catalogue_(catalogue),
      seed_(seed),
      requests_(requests != nullptr ? *requests : *shards.at(0)),
      clock_watch_(clock),
      recovery_pace_(clock) {
  VARVE_CHECK(!shards.empty());
  shards.push_back(metadata != nullptr ? metadata : shards.front());
  for (Executor* executor : shards) {
    shards_.push_back(std::make_shared<Shard>());
    shards_.back()->executor = executor;
    shards_.back()->log_ends = std::make_shared<LogEndCache>(*executor);
  }
}

PartitionHost::~PartitionHost() = default;

size_t PartitionHost::IndexOf(GroupId group) const {
  return group == kMetadataGroup ? shard_count() : raft::ShardOfGroup(group, shard_count());
}

PartitionHost::Shard& PartitionHost::ShardFor(GroupId group) const {
  return *shards_[IndexOf(group)];
}

Executor& PartitionHost::ShardOf(GroupId group) const { return *ShardFor(group).executor; }

Partition* PartitionHost::Find(GroupId group) const {
  const Shard& shard = ShardFor(group);
  VARVE_CHECK(shard.executor->InExecutor());
  const auto at = shard.index.find(group);
  return at == shard.index.end() ? nullptr : at->second;
}

Coordinator* PartitionHost::FindCoordinator(GroupId group) const {
  const Shard& shard = ShardFor(group);
  VARVE_CHECK(shard.executor->InExecutor());
  const auto at = shard.coordinators.find(group);
  return at == shard.coordinators.end() ? nullptr : at->second.get();
}

void PartitionHost::With(GroupId group, absl::AnyInvocable<void(Partition*)> use) {
  ShardOf(group).Post([this, group, use = std::move(use)]() mutable { use(Find(group)); });
}

absl::Status PartitionHost::WhyMissing(GroupId group) const {
  if (stopping_.load()) return BrokerStopping();
  if (!catalogue_.HasGroup(group)) return MakeError(Reason::UNKNOWN_TOPIC, "the topic was deleted");
  return view_.NotLeader(group);
}

void PartitionHost::Place(Placement placement, Done done) {
  const GroupId group = placement.options.group;
  Shard& shard = ShardFor(group);
  shard.executor->Post(
      [this, &shard, group, placement = std::move(placement), done = std::move(done)]() mutable {
        WhenUnchanging(
            shard, group,
            [this, &shard, placement = std::move(placement), done = std::move(done)]() mutable {
              PlaceOnShard(shard, std::move(placement), std::move(done));
            });
      });
}

// Else a topic that is deleted while it is being created would leave its logs without an owner.
void PartitionHost::WhenUnchanging(Shard& shard, GroupId group, Task task) {
  if (!shard.changing.contains(group)) return task();
  shard.waiting[group].push_back(std::move(task));
}

void PartitionHost::EndChange(Shard& shard, GroupId group) {
  shard.changing.erase(group);
  auto waiting = shard.waiting.extract(group);
  if (waiting.empty()) return;
  for (Task& task : waiting.mapped()) WhenUnchanging(shard, group, std::move(task));
}

bool PartitionHost::ClosePartition(Shard& shard, GroupId group) {
  shard.coordinators.erase(group);
  shard.index.erase(group);
  if (shard.partitions.erase(group) == 0) return false;
  size_.fetch_sub(1, std::memory_order_relaxed);
  return true;
}

void PartitionHost::PlaceOnShard(Shard& shard, Placement placement, Done done) {
  const GroupId group = placement.options.group;
  const ReplicaEpoch epoch = placement.options.self.epoch;
  if (stopping_.load()) return done(BrokerStopping());
  shard.successors.erase(group);
  if (Partition* open = Find(group)) {
    open->SetPolicy(placement.options.policy);
    open->SetGoal(placement.options.goal);
  } else if (auto log = directory_.OpenLog(group, *shard.executor); log.ok()) {
    Adopt(shard, placement.options, std::move(*log));
  } else {
    if (!absl::IsNotFound(log.status())) return done(log.status());
    if (!placement.create) return done(absl::OkStatus());
    shard.changing.insert(group);
    return Create(shard, std::move(placement), std::move(done));
  }
  if (MustForceSoleVoter(Find(group)->log(), placement.options.self, placement.abandoned_through))
    return ForceSoleVoter(shard, std::move(placement), std::move(done));
  if (placement.create && Find(group)->self().epoch < epoch)
    shard.successors.emplace(group, std::move(placement));
  done(absl::OkStatus());
}

// Raft cannot drop voters without their majority, so the log is changed while the replica is
// closed.
void PartitionHost::ForceSoleVoter(Shard& shard, Placement placement, Done done) {
  const GroupId group = placement.options.group;
  const bool empty = Find(group)->log().end().last_index == Index{};
  ClosePartition(shard, group);
  shard.changing.insert(group);
  if (!empty) {
    auto log = directory_.OpenLog(group, *shard.executor);
    if (!log.ok()) return OnCreated(shard, placement.options, log.status(), std::move(done));
    return OpenAsSoleVoter(shard, placement, *std::move(log), std::move(done));
  }
  // A learner that has received nothing lacks even the bootstrap entry.
  RemoveData(shard, group,
             [this, &shard, placement = std::move(placement),
              done = std::move(done)](const absl::Status& removed) mutable {
               if (!removed.ok())
                 return OnCreated(shard, placement.options, removed, std::move(done));
               Create(shard, std::move(placement), std::move(done));
             });
}

void PartitionHost::OpenAsSoleVoter(Shard& shard, const Placement& placement,
                                    std::unique_ptr<storage::PartitionLog> log, Done done) {
  storage::PartitionLog& target = *log;
  target.Write(SoleVoterWrite(target, placement.options.self, placement.abandoned_through),
               [this, &shard, options = placement.options, log = std::move(log),
                done = std::move(done)](const absl::Status& written) mutable {
                 if (written.ok())
                   return OnCreated(shard, options, std::move(log), std::move(done));
                 log.reset();
                 OnCreated(shard, options, written, std::move(done));
               });
}

// The leader repeats what is not answered, so what fails here is tried again.
void PartitionHost::BeginSuccessorIfCalled(Shard& shard, GroupId group,
                                           const std::vector<raft::Message>& messages) {
  const auto at = shard.successors.find(group);
  if (at == shard.successors.end() || shard.changing.contains(group) || stopping_.load()) return;
  const ReplicaId successor = at->second.options.self;
  const auto call = std::find_if(messages.rbegin(), messages.rend(), [&](const raft::Message& m) {
    return m.to == successor && raft::IsFromLeader(raft::TypeOf(m));
  });
  if (call == messages.rend()) return;
  // A later leader may have taken the former replica back, so a message of an earlier term proves
  // nothing. As everywhere in Raft, its sender learns the newer term and steps down.
  if (const Partition* former = Find(group);
      former != nullptr && call->term < former->core().term()) {
    if (peers_ != nullptr)
      peers_->Send({{group, successor, call->from, former->core().term(), raft::HeartbeatReply{}}});
    return;
  }
  ClosePartition(shard, group);
  shard.changing.insert(group);
  RemoveData(shard, group, [this, &shard, group](const absl::Status& removed) {
    if (!removed.ok()) return EndChange(shard, group);
    Create(shard, shard.successors.at(group), [&shard, group](const absl::Status& created) {
      if (created.ok()) shard.successors.erase(group);
    });
  });
}

void PartitionHost::Create(Shard& shard, Placement placement, Done done) {
  const GroupId group = placement.options.group;
  const ReplicaEpoch epoch = placement.options.self.epoch;
  std::optional<storage::Bootstrap> bootstrap = std::exchange(placement.bootstrap, {});
  directory_.CreateLog(
      group, epoch, std::move(bootstrap), *shard.executor,
      [this, &shard, placement = std::move(placement),
       done = std::move(done)](absl::StatusOr<std::unique_ptr<storage::PartitionLog>> log) mutable {
        if (log.ok() && !stopping_.load() &&
            MustForceSoleVoter(**log, placement.options.self, placement.abandoned_through))
          return OpenAsSoleVoter(shard, placement, *std::move(log), std::move(done));
        OnCreated(shard, std::move(placement.options), std::move(log), std::move(done));
      });
}

void PartitionHost::OnCreated(Shard& shard, PartitionOptions options,
                              absl::StatusOr<std::unique_ptr<storage::PartitionLog>> log,
                              Done done) {
  absl::Status status = log.status();
  if (status.ok() && stopping_.load()) status = BrokerStopping();
  if (status.ok()) Adopt(shard, options, std::move(*log));
  if (log.ok()) log->reset();
  done(std::move(status));
  EndChange(shard, options.group);
}

void PartitionHost::Adopt(Shard& shard, const PartitionOptions& options,
                          std::unique_ptr<storage::PartitionLog> log) {
  PartitionOptions seeded = options;
  seeded.seed = seed_ ^ (options.group.value() * 0x9E3779B97F4A7C15);
  // Whatever the metadata says: the replica is the one that the directory holds, if that knows.
  // A suspect replica whose creation was lost may have voted under the placement's very epoch. It
  // takes that, and gives way to the next one.
  if (log->replica_epoch() != ReplicaEpoch{}) seeded.self.epoch = log->replica_epoch();
  auto partition = std::make_unique<Partition>(
      seeded, std::move(log), *shard.executor,
      PartitionContext{directory_, clock_, clock_watch_, view_, peers_, &shard.metrics, reports_,
                       &recovery_pace_, enlister_, client_limits_, &throttle_, &hold_, archive_,
                       index_store_});
  Partition* raw = partition.get();
  shard.index.emplace(options.group, partition.get());
  shard.partitions.emplace(options.group, std::move(partition));
  size_.fetch_add(1, std::memory_order_relaxed);
  raw->Start();
  if (draining_.load()) raw->SetDraining(true);
  if (!make_coordinator_) return;
  if (auto coordinator = make_coordinator_(*raw))
    shard.coordinators.emplace(options.group, std::move(coordinator));
}

void PartitionHost::Remove(GroupId group, ReplicaEpoch through, Done done) {
  Shard& shard = ShardFor(group);
  shard.executor->Post([this, &shard, group, through, done = std::move(done)]() mutable {
    WhenUnchanging(shard, group, [this, &shard, group, through, done = std::move(done)]() mutable {
      RemoveOnShard(shard, group, through, std::move(done));
    });
  });
}

void PartitionHost::RemoveOnShard(Shard& shard, GroupId group, ReplicaEpoch through, Done done) {
  if (stopping_.load()) return done(BrokerStopping());
  if (const auto at = shard.successors.find(group);
      at != shard.successors.end() && at->second.options.self.epoch <= through)
    shard.successors.erase(at);
  if (const Partition* open = Find(group);
      open != nullptr && open->self().epoch > through && !Planted(Defect::kRemovalUnchecked))
    return done(absl::OkStatus());
  if (Planted(Defect::kRemovedDataKept)) return done(absl::OkStatus());
  if (!ClosePartition(shard, group)) {
    auto log = directory_.OpenLog(group, *shard.executor);
    if (!log.ok()) return done(absl::IsNotFound(log.status()) ? absl::OkStatus() : log.status());
    if ((*log)->replica_epoch() > through) return done(absl::OkStatus());
  }
  shard.changing.insert(group);
  RemoveData(shard, group,
             [this, &shard, group, done = std::move(done)](absl::Status status) mutable {
               done(std::move(status));
               EndChange(shard, group);
             });
}

void PartitionHost::RemoveData(Shard& shard, GroupId group, Done done) {
  if (index_store_ != nullptr) index_store_->Drop(group);
  directory_.RemoveLog(group, *shard.executor,
                       [done = std::move(done)](absl::Status status) mutable {
                         done(absl::IsNotFound(status) ? absl::OkStatus() : status);
                       });
}

void PartitionHost::Drain(size_t leaders, absl::AnyInvocable<void(size_t)> done) {
  draining_.store(true);
  struct Count {
    std::atomic<size_t> led = 0;
    std::atomic<size_t> undrained = 0;  // of those
  };
  auto count = std::make_shared<Count>();
  ForEach(
      [count, leaders](Partition& partition) {
        const bool led = partition.has_successor();
        if (led) ++count->led;
        if (partition.draining() || (led && count->undrained++ >= leaders)) return;
        partition.SetDraining(true);
      },
      [count, done = std::move(done)]() mutable { done(count->led.load()); });
}

void PartitionHost::ReviewRetention() {
  ForEach([](Partition& partition) { partition.ReviewRetention(); });
}

void PartitionHost::ForEach(std::function<void(Partition&)> use, Task done) {
  auto left = std::make_shared<std::atomic<size_t>>(shards_.size());
  auto finish = std::make_shared<Task>(std::move(done));
  for (auto& shard : shards_) {
    shard->executor->Post([weak = std::weak_ptr<Shard>(shard), use, left, finish] {
      const auto alive = weak.lock();  // A caller with a timeout may have let the host go.
      if (alive == nullptr) return;
      for (auto& [group, partition] : alive->partitions) use(*partition);
      if (left->fetch_sub(1) == 1) (*finish)();
    });
  }
}

// Whoever asks does not wait for the shards, which may be gone by the time that they run.
void PartitionHost::Count(std::function<void(size_t, const PartitionCensus&)> take) {
  for (size_t i = 0; i < shards_.size(); ++i) {
    shards_[i]->executor->Post(
        [i, weak = std::weak_ptr<Shard>(shards_[i]), take, &catalogue = catalogue_, &view = view_] {
          const auto shard = weak.lock();
          if (shard == nullptr) return;
          PartitionCensus census;
          for (const auto& [group, partition] : shard->partitions) {
            census.Add(*partition);
            const VoterCount voters = CountVoters(*partition, catalogue, view);
            if (voters.present < voters.promised && partition->VotersOutOfSync() == 0)
              ++census.under_replicated;
            if (voters.present >= voters.promised && AwaitsOnlyMaintenance(*partition, view))
              ++census.awaiting_maintenance;
          }
          for (const auto& [group, coordinator] : shard->coordinators) coordinator->AddTo(&census);
          take(i, census);
        });
  }
}

PartitionTotals PartitionHost::Totals() const {
  PartitionTotals totals;
  for (const auto& shard : shards_) totals.Add(shard->metrics);
  totals.recovery_bytes = recovery_pace_.bytes();
  return totals;
}

// --- From other nodes

// One task for each shard that a packet concerns, and one step of the core's effects for each
// group.
void PartitionHost::Deliver(std::vector<raft::Message> messages) {
  std::vector<std::map<GroupId, std::vector<raft::Message>>> by_shard(shards_.size());
  for (raft::Message& message : messages) {
    const GroupId group = message.group;
    by_shard[IndexOf(group)][group].push_back(std::move(message));
  }
  for (size_t i = 0; i < shards_.size(); ++i) {
    if (by_shard[i].empty()) continue;
    shards_[i]->executor->Post(
        [this, &shard = *shards_[i], groups = std::move(by_shard[i])]() mutable {
          const WakeBatch one_commit;
          for (auto& [group, mine] : groups) {
            BeginSuccessorIfCalled(shard, group, mine);
            if (Partition* partition = Find(group)) partition->Receive(std::move(mine));
          }
        });
  }
}

void PartitionHost::DeliverPieces(std::vector<raft::PieceMessage> pieces) {
  for (raft::PieceMessage& piece : pieces) {
    const GroupId group = std::visit([](const auto& p) { return p.group; }, piece);
    With(group, [piece = std::move(piece)](Partition* partition) mutable {
      if (partition != nullptr) partition->ReceivePiece(std::move(piece));
    });
  }
}

void PartitionHost::TellAll(raft::PeerNews::Kind kind, NodeId node) {
  ForEach([kind, node](Partition& partition) {
    partition.Hear({kind, partition.group(), node, Term{}});
  });
}

void PartitionHost::Tell(std::vector<raft::PeerNews> news) {
  std::vector<std::vector<raft::PeerNews>> by_shard(shards_.size());
  for (const raft::PeerNews& item : news) by_shard[IndexOf(item.group)].push_back(item);
  for (size_t i = 0; i < shards_.size(); ++i) {
    if (by_shard[i].empty()) continue;
    shards_[i]->executor->Post([&shard = *shards_[i], mine = std::move(by_shard[i])] {
      for (const raft::PeerNews& item : mine) {
        const auto at = shard.index.find(item.group);
        if (at != shard.index.end()) at->second->Hear(item);
      }
    });
  }
}

void PartitionHost::StopAll(Task done) {
  stopping_.store(true);
  auto left = std::make_shared<std::atomic<size_t>>(shards_.size());
  auto finish = std::make_shared<Task>(std::move(done));
  for (auto& shard : shards_) {
    shard->executor->Post([this, &shard = *shard, left, finish] {
      for (auto& [group, coordinator] : shard.coordinators) coordinator->Stop();
      for (auto& [group, partition] : shard.partitions) {
        partition->RecordCommitIndex();
        partition->Stop();
      }
      // Answers that Stop posted run before the logs go.
      shard.executor->Post([this, &shard, left, finish] {
        size_.fetch_sub(shard.partitions.size(), std::memory_order_relaxed);
        shard.coordinators.clear();
        shard.index.clear();
        shard.partitions.clear();
        if (left->fetch_sub(1) == 1) (*finish)();
      });
    });
  }
}

}  // namespace varve::server
