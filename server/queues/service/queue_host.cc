#include "server/queues/service/queue_host.h"

#include <algorithm>
#include <array>
#include <mutex>
#include <utility>

#include "common/base/error.h"
#include "common/env/metric_cells.h"
#include "common/env/xoshiro.h"
#include "server/api/broker_memory.h"
#include "server/api/gate.h"
#include "server/api/queue_link.h"
#include "server/api/security.h"
#include "server/cluster/catalogue.h"
#include "server/partition/partition_host.h"
#include "server/queues/coordinator/disk_headroom.h"
#include "server/queues/coordinator/queue_coordinator.h"
#include "server/queues/core/commands/session_table.h"
#include "server/queues/core/drop_summary.h"
#include "server/queues/service/client_connection.h"
#include "server/queues/service/client_handles.h"
#include "server/queues/service/local_consumers.h"
#include "server/queues/service/route_coordinator.h"
#include "server/queues/service/service_shard.h"
#include "server/queues/service/topic_calls.h"
#include "server/service/offset_lookup.h"

namespace varve::server {
namespace queueing {
namespace {

queues::QueueTimes ReadQueueTimes(const QueueHostParts& host) {
  ClockWatch& watch = host.partitions.clock_watch();
  const ClockReading reading = watch.Read();
  return {.now = host.clock.Now(),
          .wall = reading.wall,
          .unproven_ms = [&watch](WallTime since) { return watch.UnprovenMs(since); },
          .held_ms = reading.held_ms,
          .held_until = reading.held_until,
          .unusual_step = reading.unusual,
          .stores_steps = host.catalogue.feature_level() >= kFeatureLevel13,
          .corrected_until = reading.corrected_until,
          .latest_time_of = [&watch](WallTime date) { return watch.LatestTimeOf(date); }};
}

using ServiceShards = std::vector<std::unique_ptr<ServiceShard>>;

std::vector<ClientRegistry*> RegistriesOf(const ServiceShards& shards) {
  std::vector<ClientRegistry*> registries;
  registries.reserve(shards.size());
  for (const auto& shard : shards) registries.push_back(&shard->registry());
  return registries;
}

class LocalQueueHost final : public QueueHost, private QueueService {
 public:
  explicit LocalQueueHost(const QueueHostParts& host);
  ~LocalQueueHost() override {
    DropTasks();
    if (host_.link != nullptr) host_.link->SetReceiver(nullptr);
  }

  QueueService& service() override { return *this; }
  std::unique_ptr<Coordinator> MakeCoordinator(Partition& partition) override;
  void RemoveVirtualHost(queues::VirtualHost host, Removed done) override;
  void Refill(std::string queue, std::vector<pb::QueuePublish> messages, QueueDone done) override;
  void Stop(Task done) override;

 private:
  absl::StatusOr<std::unique_ptr<QueueConnection>> Connect(
      RequestContext context, std::shared_ptr<QueueConnectionEvents> events) override;
  void VisitLedQueues(absl::FunctionRef<void(const pb::QueueInfo&)> visit) const override;
  [[nodiscard]] queues::DropCounts Drops() const override;
  [[nodiscard]] std::map<std::string, ExchangeTraffic> Exchanges() const override {
    return counts_.exchanges.Read();
  }

  // On any thread.
  ServiceParts PartsFor(Executor& executor, uint32_t index);
  ServiceShards MakeShards();
  // Null if the service does not run on the shard of the group.
  [[nodiscard]] ServiceShard* ShardOf(GroupId group) const;
  std::unique_ptr<Coordinator> MakeRouteCoordinator(Partition& partition);
  void Activate();
  // Calls `step` on each shard, and `then` on the service's own thread when all have ended it.
  void OnEveryShard(std::function<void(ServiceShard&, Task end)> step, Task then);
  void DropTasks();
  void CountDrop(queues::Drop drop);
  void Send(NodeId to, pb::LinkPacket packet);
  void Receive(NodeId from, pb::LinkPacket& packet);
  void ReceiveAnswer(pb::LinkPacket packet);
  void ReceiveRequest(NodeId from, pb::QueueSessionRequest request);
  void ReceiveRouteCall(NodeId from, pb::LinkCall call);
  void ReceiveLowDisk(NodeId from);

  // On the service's own thread.
  void Tick();
  void ReportDrops(MonoTime due);
  void ReportLowDisk(MonoTime now);

  const QueueHostParts host_;
  const OffsetLookup lookup_;
  const WallTime started_ = host_.clock.Wall();
  BrokerCounts counts_;
  // Of the service's own thread, which stops after the shards.
  const ServiceParts parts_ = PartsFor(host_.thread, kMaxServiceShards);
  SharedRoutes routes_{parts_};
  const ServiceShards shards_ = MakeShards();
  LocalConsumers consumers_{parts_, RegistriesOf(shards_), host_.workers};
  std::atomic<bool> active_{false};
  std::atomic<uint32_t> next_shard_{0};
  std::array<Counter, std::size(queues::kDropReasons)> drop_counts_;
  std::mutex drop_mutex_;
  queues::DropSummary drop_summary_;  // guarded by drop_mutex_

  // Confined to the service's own thread.
  DiskHeadroom headroom_{&host_.files, host_.data_directory, host_.thread, host_.reader};
  MonoTime report_disk_at_;
};

LocalQueueHost::LocalQueueHost(const QueueHostParts& host)
    : host_(host), lookup_(host.partitions, host.view, host.self, host.peer_client) {
  if (host_.link != nullptr)
    host_.link->SetReceiver([this](NodeId from, pb::LinkPacket& packet) { Receive(from, packet); });
}

ServiceParts LocalQueueHost::PartsFor(Executor& executor, uint32_t index) {
  return {.home = Home(executor),
          .index = index,
          .partitions = {},
          .started = started_,
          .counts = counts_,
          .clock = host_.clock,
          .gate = host_.gate,
          .forwards = host_.forwards,
          .catalogue = host_.catalogue,
          .view = host_.view,
          .broker = host_.broker,
          .lookup = lookup_,
          .self = host_.self,
          .count_drop = [this](queues::Drop drop) { CountDrop(std::move(drop)); },
          .send = [this](NodeId to, pb::LinkPacket packet) { Send(to, std::move(packet)); }};
}

ServiceShards LocalQueueHost::MakeShards() {
  std::vector<ServiceParts> all;
  for (uint32_t partition = 0; partition < kQueuesPartitions; ++partition) {
    Executor& executor = host_.partitions.ShardOf(kFirstQueuesPartition + partition);
    uint32_t index = 0;
    while (index < all.size() && &all[index].home.executor() != &executor) ++index;
    if (index == all.size()) all.push_back(PartsFor(executor, index));
    all[index].partitions.set(partition);
  }
  ServiceShards shards;
  SplitMix64 seeds(host_.seed);
  for (ServiceParts& parts : all)
    shards.push_back(
        std::make_unique<ServiceShard>(std::move(parts), routes_, host_.partitions, seeds.Next()));
  return shards;
}

ServiceShard* LocalQueueHost::ShardOf(GroupId group) const {
  const Executor& executor = host_.partitions.ShardOf(group);
  for (const auto& shard : shards_)
    if (&shard->parts().home.executor() == &executor) return shard.get();
  return nullptr;
}

absl::StatusOr<std::unique_ptr<QueueConnection>> LocalQueueHost::Connect(
    RequestContext context, std::shared_ptr<QueueConnectionEvents> events) {
  if (host_.gate.closed()) return MakeError(Reason::SHUTTING_DOWN, "the broker is stopping");
  if (!host_.gate.open()) return MakeError(Reason::STARTING, "the broker is not ready");
  VARVE_RETURN_IF_ERROR(host_.gate.Authorize(context, Operation::kNone, kClusterResource));
  queues::VirtualHost virtual_host;
  if (!IsDefaultVirtualHost(context.virtual_host)) {
    const Security* security = host_.gate.security();
    if (security == nullptr) return UnknownVirtualHost(context.virtual_host);
    VARVE_ASSIGN_OR_RETURN(virtual_host, security->FindVirtualHost(context.virtual_host));
  }
  Activate();
  const bool is_pinned = context.client && context.client->affinity;
  ServiceShard& shard =
      *shards_[(is_pinned ? *context.client->affinity : next_shard_++) % shards_.size()];
  return NewConnectionHandle(
      shard.parts().home, shard.registry(),
      std::make_shared<ClientConnection>(shard.parts(), std::move(context), std::move(virtual_host),
                                         std::move(events)));
}

// The clients must learn that their virtual host is gone before they see its queues go.
void LocalQueueHost::RemoveVirtualHost(queues::VirtualHost host, Removed done) {
  Activate();
  Task remove = [&first = *shards_.front(), host = std::move(host),
                 done = std::move(done)]() mutable {
    first.cleaner().Remove(host, std::move(done));
  };
  OnEveryShard(
      [](ServiceShard& shard, Task end) {
        shard.registry().Reauthorize();
        end();
      },
      [this, remove = std::move(remove)]() mutable {
        shards_.front()->parts().home.Post(std::move(remove));
      });
}

void LocalQueueHost::Refill(std::string queue, std::vector<pb::QueuePublish> messages,
                            QueueDone done) {
  Activate();
  ServiceShard& shard = *ShardOf(kFirstQueuesPartition + PartitionOfQueue(queue));
  shard.parts().home.Post([&shard, queue = std::move(queue), messages = std::move(messages),
                           done = std::move(done)]() mutable {
    const Join join(std::move(done));
    for (pb::QueuePublish& message : messages) {
      RoutedMessage routed;
      routed.publish = std::move(message);
      routed.targets.queues.push_back({queue, 0});
      shard.backend().dispatcher().Send(
          std::move(routed), nullptr,
          [queue, part = join.Add()](const absl::Status& error, bool stored) mutable {
            part(!error.ok() || stored ? error : UnknownQueue(queue));
          });
    }
    join.Seal();
  });
}

void LocalQueueHost::VisitLedQueues(absl::FunctionRef<void(const pb::QueueInfo&)> visit) const {
  pb::QueueInfo queue;
  for (uint32_t partition = 0; partition < kQueuesPartitions; ++partition) {
    const auto survey = ShardOf(kFirstQueuesPartition + partition)->survey(partition);
    if (survey == nullptr) continue;
    for (const std::string& bytes : survey->queues)
      if (queue.ParseFromString(bytes)) visit(queue);
  }
}

queues::DropCounts LocalQueueHost::Drops() const {
  queues::DropCounts counts{};
  std::ranges::transform(drop_counts_, counts.begin(), &Counter::value);
  return counts;
}

void LocalQueueHost::CountDrop(queues::Drop drop) {
  drop_counts_[static_cast<size_t>(drop.reason)].Add(drop.messages);
  if (!host_.report_drop) return;
  const std::lock_guard lock(drop_mutex_);
  drop_summary_.Add(std::move(drop), host_.clock.Now());
}

void LocalQueueHost::ReportDrops(MonoTime due) {
  std::unique_lock lock(drop_mutex_);
  const auto drops = drop_summary_.TakeDue(due);
  lock.unlock();
  for (const queues::Drop& drop : drops) host_.report_drop(drop);
}

// A policy must reach the partitions of every shard, so any one of them may distribute it.
std::unique_ptr<Coordinator> LocalQueueHost::MakeRouteCoordinator(Partition& partition) {
  const auto distribute = [this, &caller = partition.shard()](PolicySnapshot policies,
                                                              StatusDone done) {
    Activate();
    StatusDone answer;
    if (done) {
      answer = [&caller, done = std::move(done)](const absl::Status& status) mutable {
        caller.Post([status, done = std::move(done)]() mutable { done(status); });
      };
    }
    ServiceShard& first = *shards_.front();
    first.parts().home.Post(
        [&first, policies = std::move(policies), answer = std::move(answer)]() mutable {
          first.backend().policies().Distribute(std::move(policies), std::move(answer));
        });
  };
  const auto note_change = [this] {
    Activate();
    routes_.NoteChange();
  };
  auto coordinator = std::make_unique<RouteCoordinator>(
      partition, RouteCoordinatorParts{host_.store, host_.clock, host_.flusher, host_.view,
                                       parts_.send, distribute, note_change});
  coordinator->Start();
  return coordinator;
}

std::unique_ptr<Coordinator> LocalQueueHost::MakeCoordinator(Partition& partition) {
  const GroupId group = partition.group();
  if (group == kRoutesPartition) return MakeRouteCoordinator(partition);
  if (group < kFirstQueuesPartition || group >= kFirstQueuesPartition + kQueuesPartitions)
    return nullptr;
  Activate();
  const auto send = [this](NodeId node, pb::QueueSessionEvents events) {
    pb::LinkPacket packet;
    *packet.mutable_events() = std::move(events);
    Send(node, std::move(packet));
  };
  const auto count_drops = [this](std::vector<queues::Drop> drops) {
    for (queues::Drop& drop : drops) CountDrop(std::move(drop));
  };
  const PartitionId number(static_cast<uint32_t>(group - kFirstQueuesPartition));
  return StartQueueCoordinator(
      partition, {.partition = number,
                  .store = host_.store,
                  .clock = host_.clock,
                  .flusher = host_.flusher,
                  .reader = host_.reader,
                  .send = send,
                  .files = &host_.files,
                  .directory = host_.data_directory,
                  .count_drops = count_drops,
                  .times = [this] { return ReadQueueTimes(host_); },
                  .memory_bytes = [this] { return host_.gate.memory().plan.total; },
                  .memory_budget =
                      [this] {
                        const MemoryPlan& plan = host_.gate.memory().plan;
                        return plan.limit == 0 ? SIZE_MAX : plan.queues / kQueuesPartitions;
                      },
                  .has_stopped = host_.has_stopped});
}

void LocalQueueHost::Send(NodeId to, pb::LinkPacket packet) {
  if (to == host_.self) return Receive(to, packet);
  if (host_.link == nullptr) return;
  if (const auto broker = host_.view.FindBroker(to))
    host_.link->Send(to, broker->peer_address, packet);
}

void LocalQueueHost::Receive(NodeId from, pb::LinkPacket& packet) {
  if (packet.has_request()) return ReceiveRequest(from, std::move(*packet.mutable_request()));
  if (packet.has_low_disk()) return ReceiveLowDisk(from);
  if (packet.has_revoke_routes()) return parts_.home.Post([this] { routes_.OnRevoked(); });
  if (!packet.has_call()) return ReceiveAnswer(std::move(packet));
  pb::LinkCall& call = *packet.mutable_call();
  if (call.has_change_routes() || call.has_sync_routes())
    return ReceiveRouteCall(from, std::move(call));
  if (call.has_list_consumers()) return consumers_.Serve(from, call);
  // The call runs on a shard that it needs anyway, or on none.
  const std::optional<GroupId> group = PartitionOfTopicCall(host_.catalogue, call);
  const ServiceShard* const shard = group ? ShardOf(*group) : nullptr;
  const ServiceParts& parts = shard != nullptr ? shard->parts() : parts_;
  parts.home.Post([this, &parts, from, call = std::move(call)]() mutable {
    ServeTopicCall(parts, host_.partitions, host_.workers, from, std::move(call));
  });
}

// An answer to an earlier process may name any thread. None of them knows its id.
void LocalQueueHost::ReceiveAnswer(pb::LinkPacket packet) {
  const uint64_t id = packet.has_events() ? packet.events().session() : packet.result().id();
  const uint64_t index = id % kIdStride;
  if (index < shards_.size()) {
    ServiceShard& shard = *shards_[index];
    shard.parts().home.Post(
        [&shard, packet = std::move(packet)]() mutable { shard.backend().Receive(packet); });
  } else if (index == parts_.index && packet.has_result()) {
    parts_.home.Post([this, packet = std::move(packet)]() mutable {
      routes_.OnResult(*packet.mutable_result());
    });
  }
}

void LocalQueueHost::ReceiveRequest(NodeId from, pb::QueueSessionRequest request) {
  if (request.partition() >= kQueuesPartitions || request.node() != from.value()) return;
  const GroupId group = kFirstQueuesPartition + request.partition();
  host_.partitions.ShardOf(group).Post([this, home = parts_.home, from, group,
                                        request = std::move(request)]() mutable {
    if (!home.running()) return;
    if (Coordinator* coordinator = host_.partitions.FindCoordinator(group))
      return static_cast<QueueCoordinator*>(coordinator)->Receive(std::move(request));
    pb::LinkPacket packet;
    *packet.mutable_events() = queues::RefuseRequest(request, host_.view.NotLeader(group)).events;
    Send(from, std::move(packet));
  });
}

void LocalQueueHost::ReceiveRouteCall(NodeId from, pb::LinkCall call) {
  host_.partitions.ShardOf(kRoutesPartition)
      .Post([this, home = parts_.home, from, call = std::move(call)]() mutable {
        if (!home.running()) return;
        if (Coordinator* coordinator = host_.partitions.FindCoordinator(kRoutesPartition))
          return static_cast<RouteCoordinator*>(coordinator)->Receive(from, std::move(call));
        Send(from, ResultPacket(call.id(), host_.view.NotLeader(kRoutesPartition)));
      });
}

void LocalQueueHost::ReceiveLowDisk(NodeId from) {
  for (uint32_t partition = 0; partition < kQueuesPartitions; ++partition) {
    const GroupId group = kFirstQueuesPartition + partition;
    host_.partitions.ShardOf(group).Post([this, home = parts_.home, from, group] {
      if (!home.running()) return;
      if (Coordinator* coordinator = host_.partitions.FindCoordinator(group))
        static_cast<QueueCoordinator*>(coordinator)->NoteLowDisk(from);
    });
  }
}

void LocalQueueHost::ReportLowDisk(MonoTime now) {
  if (headroom_.Check(now).ok() || now < report_disk_at_) return;
  report_disk_at_ = now + kLowDiskReportInterval;
  for (const BrokerInfo& broker : host_.view.brokers()) {
    if (broker.node == host_.self) continue;
    pb::LinkPacket packet;
    packet.set_low_disk(true);
    Send(broker.node, std::move(packet));
  }
}

void LocalQueueHost::Activate() {
  if (active_.exchange(true)) return;
  parts_.home.Post([this] { Tick(); });
  for (const auto& shard : shards_) shard->parts().home.Post([&one = *shard] { one.Tick(); });
}

void LocalQueueHost::Tick() {
  const MonoTime now = host_.clock.Now();
  parts_.home.RunAt(NextServiceTick(now), [this] { Tick(); });
  ReportDrops(now);
  routes_.Tick();
  if (host_.catalogue.Find(kQueuesTopic) != nullptr) ReportLowDisk(now);
}

void LocalQueueHost::OnEveryShard(std::function<void(ServiceShard&, Task)> step, Task then) {
  parts_.home.Post([this, step = std::move(step), then = std::move(then)]() mutable {
    const Join join([then = std::move(then)](const absl::Status&) mutable { then(); });
    for (const auto& shard : shards_) {
      Task end = parts_.home.Posting([part = join.Add()]() mutable { part(absl::OkStatus()); });
      shard->parts().home.Post(
          [&one = *shard, step, end = std::move(end)]() mutable { step(one, std::move(end)); });
    }
    join.Seal();
  });
}

void LocalQueueHost::DropTasks() {
  parts_.home.Stop();
  for (const auto& shard : shards_) shard->parts().home.Stop();
}

// A closing client may need any shard, so none leaves before all clients have closed.
void LocalQueueHost::Stop(Task done) {
  if (!active_.exchange(true) || !parts_.home.running()) {
    DropTasks();
    return done();
  }
  Task finish = [this, done = std::move(done)]() mutable {
    ReportDrops(host_.clock.Now() + queues::DropSummary::kInterval);
    parts_.home.Stop();
    done();
  };
  OnEveryShard(&ServiceShard::CloseClients, [this, finish = std::move(finish)]() mutable {
    OnEveryShard(&ServiceShard::Leave, std::move(finish));
  });
}

}  // namespace
}  // namespace queueing

std::unique_ptr<QueueHost> QueueHost::Make(const QueueHostParts& parts) {
  return std::make_unique<queueing::LocalQueueHost>(parts);
}

}  // namespace varve::server
