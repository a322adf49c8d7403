#include "server/queues/service/queue_host.h"

#include <algorithm>
#include <array>
#include <mutex>
#include <utility>

#include "common/base/error.h"
#include "common/env/metric_cells.h"
#include "server/api/broker_memory.h"
#include "server/api/gate.h"
#include "server/api/queue_link.h"
#include "server/api/security.h"
#include "server/partition/partition_host.h"
#include "server/queues/coordinator/disk_headroom.h"
#include "server/queues/coordinator/queue_coordinator.h"
#include "server/queues/core/drop_summary.h"
#include "server/queues/service/clients/client_connection.h"
#include "server/queues/service/clients/client_handles.h"
#include "server/queues/service/local_consumers.h"
#include "server/queues/service/route_coordinator.h"
#include "server/queues/service/topic_calls.h"
#include "server/queues/service/virtual_host_cleaner.h"
#include "server/service/offset_lookup.h"

namespace varve::server {
namespace queueing {
namespace {

constexpr Nanos kServiceTick = 50 * kMillisecond;
constexpr Nanos kSurveyInterval = 500 * kMillisecond;
// Listing many queues takes the leader's time, so it is then done less often.
constexpr Nanos kSurveyPausePerQueue = kMillisecond;
constexpr Nanos kStopStep = 5 * kMillisecond;
constexpr Nanos kStopPhase = kSecond;

// The queues of one partition at one moment. They are serialized, which takes a tenth of the
// memory.
struct QueueSurvey {
  std::vector<std::string> queues;
  size_t memory_bytes = 0;  // of the queues at their leader
};

class LocalQueueHost final : public QueueHost, private QueueService {
 public:
  explicit LocalQueueHost(const QueueHostParts& host);
  ~LocalQueueHost() override {
    parts_.home.Stop();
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
    return parts_.exchange_counts->Read();
  }

  // On any thread.
  void Activate();
  void Send(NodeId to, pb::LinkPacket packet);
  void Receive(NodeId from, pb::LinkPacket& packet);
  void ReceiveRequest(NodeId from, pb::QueueSessionRequest request);
  void ReceiveRouteCall(NodeId from, pb::LinkCall call);
  void ReceiveLowDisk(NodeId from);

  // On the service's shard.
  void Tick();
  void CountDrop(queues::Drop drop);
  void ReportDrops(MonoTime due);
  void ReportLowDisk(MonoTime now);
  void Survey(uint32_t partition);
  void AwaitClosed(MonoTime deadline, bool leaving, Task done);

  const QueueHostParts host_;
  const OffsetLookup lookup_;
  const ServiceParts parts_;
  QueueBackend backend_;
  ClientRegistry registry_{backend_};
  VirtualHostCleaner cleaner_{backend_};
  LocalConsumers consumers_{parts_, registry_, host_.workers};
  std::atomic<bool> active_{false};
  uint64_t security_revision_ = 0;
  std::array<Counter, std::size(queues::kDropReasons)> drop_counts_;
  queues::DropSummary drop_summary_;
  DiskHeadroom headroom_{&host_.files, host_.data_directory, parts_.home.executor(), host_.reader};
  MonoTime report_disk_at_;
  std::array<MonoTime, kQueuesPartitions> survey_at_{};

  mutable std::mutex led_mutex_;
  std::array<std::shared_ptr<const QueueSurvey>, kQueuesPartitions> led_;
};

LocalQueueHost::LocalQueueHost(const QueueHostParts& host)
    : host_(host),
      lookup_(host.partitions, host.view, host.self, host.peer_client),
      parts_{.home = Home(host.partitions.ShardOf(kRoutesPartition)),
             .clock = host.clock,
             .gate = host.gate,
             .catalogue = host.catalogue,
             .view = host.view,
             .broker = host.broker,
             .lookup = lookup_,
             .self = host.self,
             .count_drop = [this](queues::Drop drop) { CountDrop(std::move(drop)); },
             .send = [this](NodeId to, pb::LinkPacket packet) { Send(to, std::move(packet)); }},
      backend_(parts_, host.seed, [this](uint32_t partition, const absl::Status& why) {
        registry_.OnSessionEnded(partition, why);
      }) {
  if (host_.link != nullptr)
    host_.link->SetReceiver([this](NodeId from, pb::LinkPacket& packet) { Receive(from, packet); });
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
  return NewConnectionHandle(
      parts_.home, registry_,
      std::make_shared<ClientConnection>(parts_, std::move(context), std::move(virtual_host),
                                         std::move(events)));
}

void LocalQueueHost::RemoveVirtualHost(queues::VirtualHost host, Removed done) {
  Activate();
  parts_.home.Post([this, host = std::move(host), done = std::move(done)]() mutable {
    registry_.Reauthorize();
    cleaner_.Remove(host, std::move(done));
  });
}

void LocalQueueHost::Refill(std::string queue, std::vector<pb::QueuePublish> messages,
                            QueueDone done) {
  Activate();
  parts_.home.Post([this, queue = std::move(queue), messages = std::move(messages),
                    done = std::move(done)]() mutable {
    const Join join(std::move(done));
    for (pb::QueuePublish& message : messages) {
      RoutedMessage routed;
      routed.publish = std::move(message);
      routed.targets.queues.push_back({queue, 0});
      backend_.dispatcher().Send(
          std::move(routed), nullptr,
          [queue, part = join.Add()](const absl::Status& error, bool stored) mutable {
            part(!error.ok() || stored ? error : UnknownQueue(queue));
          });
    }
    join.Seal();
  });
}

void LocalQueueHost::VisitLedQueues(absl::FunctionRef<void(const pb::QueueInfo&)> visit) const {
  std::unique_lock lock(led_mutex_);
  const auto surveys = led_;
  lock.unlock();
  pb::QueueInfo queue;
  for (const auto& survey : surveys) {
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
  if (host_.report_drop) drop_summary_.Add(std::move(drop), host_.clock.Now());
}

void LocalQueueHost::ReportDrops(MonoTime due) {
  for (const queues::Drop& drop : drop_summary_.TakeDue(due)) host_.report_drop(drop);
}

std::unique_ptr<Coordinator> LocalQueueHost::MakeCoordinator(Partition& partition) {
  const GroupId group = partition.group();
  if (group == kRoutesPartition) {
    const auto distribute = [this](PolicySnapshot policies, StatusDone done) {
      Activate();
      parts_.home.Post([this, policies = std::move(policies), done = std::move(done)]() mutable {
        backend_.policies().Distribute(std::move(policies), std::move(done));
      });
    };
    auto coordinator = std::make_unique<RouteCoordinator>(
        partition, RouteCoordinatorParts{host_.store, host_.clock, host_.flusher, host_.view,
                                         parts_.send, distribute});
    coordinator->Start();
    return coordinator;
  }
  if (group < kFirstQueuesPartition || group >= kFirstQueuesPartition + kQueuesPartitions)
    return nullptr;
  Activate();
  const auto send = [this](NodeId node, pb::QueueSessionEvents events) {
    pb::LinkPacket packet;
    *packet.mutable_events() = std::move(events);
    Send(node, std::move(packet));
  };
  const auto count_drops = [this](std::vector<queues::Drop> drops) {
    parts_.home.Post([this, drops = std::move(drops)]() mutable {
      for (queues::Drop& drop : drops) CountDrop(std::move(drop));
    });
  };
  const PartitionId number(static_cast<uint32_t>(group - kFirstQueuesPartition));
  return StartQueueCoordinator(
      partition,
      {.partition = number,
       .store = host_.store,
       .clock = host_.clock,
       .flusher = host_.flusher,
       .reader = host_.reader,
       .send = send,
       .files = &host_.files,
       .directory = host_.data_directory,
       .count_drops = count_drops,
       .wall = [this] { return host_.partitions.clock_watch().BestWall(); },
       .unproven_ms =
           [this](WallTime since) { return host_.partitions.clock_watch().UnprovenMs(since); },
       .feature_level = [this] { return host_.catalogue.feature_level(); },
       .memory_bytes = [this] { return host_.gate.memory().plan.total; },
       .memory_budget =
           [this] {
             const MemoryPlan& plan = host_.gate.memory().plan;
             return plan.limit == 0 ? SIZE_MAX : plan.queues / kQueuesPartitions;
           }});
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
  if (!packet.has_call())
    return parts_.home.Post(
        [this, packet = std::move(packet)]() mutable { backend_.Receive(packet); });
  pb::LinkCall& call = *packet.mutable_call();
  if (call.has_change_routes() || call.has_sync_routes())
    return ReceiveRouteCall(from, std::move(call));
  parts_.home.Post([this, from, call = std::move(call)]() mutable {
    if (call.has_list_consumers()) return consumers_.Serve(from, call);
    ServeTopicCall(parts_, host_.partitions, host_.workers, from, std::move(call));
  });
}

void LocalQueueHost::ReceiveRequest(NodeId from, pb::QueueSessionRequest request) {
  if (request.partition() >= kQueuesPartitions || request.node() != from.value()) return;
  const GroupId group = kFirstQueuesPartition + request.partition();
  host_.partitions.ShardOf(group).Post(
      [this, home = parts_.home, from, group, request = std::move(request)]() mutable {
        if (!home.running()) return;
        if (Coordinator* coordinator = host_.partitions.FindCoordinator(group))
          return static_cast<QueueCoordinator*>(coordinator)->Receive(std::move(request));
        pb::LinkPacket packet;
        pb::QueueSessionEvents& events = *packet.mutable_events();
        events.set_session(request.session());
        events.set_partition(request.partition());
        events.set_link(request.link());
        *events.mutable_error() = queues::ToQueueError(host_.view.NotLeader(group));
        Send(from, std::move(packet));
      });
}

// The service runs on the shard of @routes.
void LocalQueueHost::ReceiveRouteCall(NodeId from, pb::LinkCall call) {
  parts_.home.Post([this, from, call = std::move(call)]() mutable {
    if (Coordinator* coordinator = host_.partitions.FindCoordinator(kRoutesPartition))
      return static_cast<RouteCoordinator*>(coordinator)->Receive(from, std::move(call));
    pb::LinkPacket packet;
    packet.mutable_result()->set_id(call.id());
    *packet.mutable_result()->mutable_error() =
        queues::ToQueueError(host_.view.NotLeader(kRoutesPartition));
    Send(from, std::move(packet));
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
  if (!active_.exchange(true)) parts_.home.Post([this] { Tick(); });
}

void LocalQueueHost::Tick() {
  const MonoTime now = host_.clock.Now();
  parts_.home.RunAt(now + kServiceTick, [this] { Tick(); });
  // A broker that was removed from the cluster no longer learns of leaders or rights.
  if (!host_.gate.open() && !host_.gate.closed())
    registry_.LoseAll(MakeError(Reason::BROKER_LEFT, "this broker was removed from the cluster"));
  if (const Security* security = host_.gate.security()) {
    const uint64_t revision = security->revision();
    if (std::exchange(security_revision_, revision) != revision) registry_.Reauthorize();
  }
  ReportDrops(now);
  if (!backend_.is_open()) return;
  backend_.Tick();
  cleaner_.Tick(now);
  ReportLowDisk(now);
  for (uint32_t partition = 0; partition < kQueuesPartitions; ++partition)
    if (now >= survey_at_[partition]) Survey(partition);
}

void LocalQueueHost::Survey(uint32_t partition) {
  const GroupId group = kFirstQueuesPartition + partition;
  survey_at_[partition] = MonoTime(INT64_MAX);
  host_.partitions.ShardOf(group).Post([this, home = parts_.home, partition, group] {
    if (!home.running()) return;
    auto survey = std::make_shared<QueueSurvey>();
    // The queues that work off a topic, and the first one of each virtual host.
    std::vector<pb::QueueInfo> notable;
    queues::VirtualHost last;
    const auto add = [&](pb::QueueInfo queue) {
      survey->queues.push_back(queue.SerializeAsString());
      const pb::QueueDefinition& definition = queue.definition();
      if (last.Owns(definition.name()) &&
          queues::FindField(definition.arguments(), "x-varve-topic") == nullptr)
        return;
      last = queues::VirtualHost::Of(definition.name());
      notable.push_back(std::move(queue));
    };
    if (const Coordinator* coordinator = host_.partitions.FindCoordinator(group))
      survey->memory_bytes = static_cast<const QueueCoordinator*>(coordinator)->VisitQueues(add);
    home.Post([this, partition, survey, notable = std::move(notable)] {
      const Nanos pause = kSurveyPausePerQueue * std::ssize(survey->queues);
      survey_at_[partition] = host_.clock.Now() + std::max(kSurveyInterval, pause);
      backend_.UpdateFeeds(partition, notable);
      cleaner_.Inspect(notable);
      std::lock_guard lock(led_mutex_);
      const auto former = std::exchange(led_[partition], survey);
      host_.gate.memory().queues += survey->memory_bytes - (former ? former->memory_bytes : 0);
    });
  });
}

void LocalQueueHost::Stop(Task done) {
  if (!active_.exchange(true) || !parts_.home.running()) {
    parts_.home.Stop();
    return done();
  }
  parts_.home.Post([this, done = std::move(done)]() mutable {
    registry_.LoseAll(MakeError(Reason::SHUTTING_DOWN, "the broker is stopping"));
    AwaitClosed(host_.clock.Now() + kStopPhase, /*leaving=*/false, std::move(done));
  });
}

// First the clients' publishes and settlements finish, then the sessions end.
void LocalQueueHost::AwaitClosed(MonoTime deadline, bool leaving, Task done) {
  const MonoTime now = host_.clock.Now();
  if (!leaving && (registry_.empty() || now >= deadline)) {
    backend_.Leave();
    return AwaitClosed(now + kStopPhase, /*leaving=*/true, std::move(done));
  }
  if (leaving && (backend_.has_left() || now >= deadline)) {
    backend_.FailAll(MakeError(Reason::SHUTTING_DOWN, "the broker is stopping"));
    return parts_.home.Post([this, done = std::move(done)]() mutable {
      ReportDrops(host_.clock.Now() + queues::DropSummary::kInterval);
      parts_.home.Stop();
      done();
    });
  }
  parts_.home.RunAt(now + kStopStep, [this, deadline, leaving, done = std::move(done)]() mutable {
    AwaitClosed(deadline, leaving, std::move(done));
  });
}

}  // namespace
}  // namespace queueing

std::unique_ptr<QueueHost> QueueHost::Make(const QueueHostParts& parts) {
  return std::make_unique<queueing::LocalQueueHost>(parts);
}

}  // namespace varve::server
