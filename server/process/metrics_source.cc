#include "server/process/metrics_source.h"

#include <chrono>
#include <cstdlib>
#include <map>
#include <utility>

#include "common/env/executor_cpu.h"
#include "server/api/broker_memory.h"
#include "server/api/version.h"
#include "server/cluster/catalogue.h"
#include "server/object_storage/backup/engine/broker_backup.h"
#include "server/process/logging.h"

namespace varve::server {
namespace {

constexpr std::chrono::milliseconds kPatience{500};
// A new partition may take this long to elect its first leader.
constexpr int64_t kFirstElectionMs = 30'000;

// Topics in order of name until kMaxLogSeries are shown; what is left is added up.
void AddLogs(Broker& broker, MetricsInput::BrokerPart* part) {
  std::map<GroupId, storage::LogStats> logs;
  for (const storage::LogStats& log : broker.directory().log_stats()) logs.emplace(log.group, log);
  for (const TopicRef& topic : broker.catalogue().List("", kMaxLogSeries)) {
    for (uint32_t i = 0; i < topic->partitions.size() && part->logs.size() < kMaxLogSeries; ++i) {
      const auto log = logs.extract(topic->partitions[i].group);
      if (log.empty()) continue;
      const storage::LogStats& stats = log.mapped();
      part->logs.push_back(
          {topic->name, i, stats.start, stats.next_offset, stats.bytes, stats.segments});
    }
  }
  for (const auto& [group, log] : logs) {
    part->other_log_bytes += log.bytes;
    part->other_log_segments += log.segments;
  }
}

void AddMemoryShares(const Gate& gate, size_t http_bytes, size_t index_bytes,
                     MetricsInput::BrokerPart* part) {
  const BrokerMemory& memory = gate.memory();
  const MemoryPlan& plan = memory.plan;
  part->memory_limit_bytes = plan.limit;
  part->memory_evictions = memory.evictions.load();
  part->memory_shares = {
      {"input", memory.input.used(), plan.input},
      {"requests", gate.memory_used(MemoryUse::kRequests), plan.requests},
      {"replies", gate.memory_used(MemoryUse::kReplies), plan.replies},
      {"streams", gate.memory_used(MemoryUse::kStreams), plan.streams},
      {"publishes", memory.publishes.load(), plan.publishes},
      {"queues", memory.queues.load(), plan.queues},
      {"share_groups", memory.share_groups.load(), plan.share_groups},
      {"http", http_bytes, plan.http},
      {"object_store", part->archive->cached_bytes.load() + part->archive->buffered_bytes.load(),
       plan.object_store},
      {"indexes", index_bytes, plan.indexes},
      {"dirty", part->dirty_bytes, plan.dirty}};
}

MetricsInput::ClusterPart DescribeCluster(Broker& broker) {
  const storage::DirectoryIdentity& identity = broker.directory().identity();
  const ClusterView& view = broker.cluster_view();
  MetricsInput::ClusterPart part;
  part.cluster = identity.cluster;
  part.node = identity.node;
  part.feature_level = broker.catalogue().feature_level();
  for (const BrokerInfo& known : view.brokers()) {
    ++part.brokers;
    if (known.node == identity.node || view.IsLive(known.node)) ++part.brokers_live;
  }
  const auto controller = view.LeaderOf(kMetadataGroup);
  part.is_controller = controller && controller->node == identity.node;
  part.metadata_applied = broker.catalogue().revision();
  const WallTime now = RealClock().Wall();
  for (const TopicRef& topic : broker.catalogue().List("", broker.catalogue().size())) {
    for (const auto& partition : topic->partitions) {
      if (!view.LeaderOf(partition.group)) ++part.leaderless_partitions;
      if (!view.HasLiveLeader(partition.group) &&
          std::abs(now - partition.created) > kFirstElectionMs)
        ++part.unserved_partitions;
    }
  }
  return part;
}

}  // namespace

size_t MetricsSource::Ask(Broker& broker, uint64_t round) const {
  broker.partitions().Count([board = board_, round](size_t shard, const PartitionCensus& census) {
    const std::lock_guard guard(board->mutex);
    board->shards[shard] = {round, census, static_cast<double>(CurrentExecutorCpuTime()) / kSecond};
    board->changed.notify_all();
  });
  if (broker.peers() != nullptr) {
    broker.peers()->hub().Describe(
        [board = board_, round](std::vector<raft::PeerState> peers, raft::PeerHubStats links) {
          const std::lock_guard guard(board->mutex);
          board->links_round = round;
          board->links = links;
          board->peers = std::move(peers);
          board->changed.notify_all();
        });
  }
  return broker.group_survey().Look(
      [board = board_, round](uint32_t coordinator, std::vector<GroupSight> groups) {
        const std::lock_guard guard(board->mutex);
        Board::Coordinator& known = board->coordinators[coordinator];
        if (round > known.round) known = {round, std::move(groups)};
        board->changed.notify_all();
      });
}

void MetricsSource::AskThreads(Broker& broker, MetricsInput::BrokerPart* part) const {
  const size_t shards = broker.partitions().shard_count();
  const bool has_peers = broker.peers() != nullptr;
  std::unique_lock lock(board_->mutex);
  const uint64_t round = ++board_->round;
  board_->shards.resize(shards + 1);  // The metadata shard is the last.
  lock.unlock();
  const size_t coordinators = Ask(broker, round);
  lock.lock();
  const auto groups_known = [&] {
    size_t count = 0;
    for (const auto& [number, known] : board_->coordinators) count += known.round >= round ? 1 : 0;
    return count >= coordinators;
  };
  const auto late = [&] {
    uint64_t count = 0;
    for (const Board::Shard& shard : board_->shards) count += shard.round < round ? 1 : 0;
    return count;
  };
  board_->changed.wait_for(lock, kPatience, [&] {
    return late() == 0 && (!has_peers || board_->links_round >= round) && groups_known();
  });
  part->shards = shards;
  part->shards_stalled = late();
  for (const Board::Shard& shard : board_->shards) {
    part->census.Add(shard.census);
    part->shard_cpu_seconds.push_back(shard.cpu_seconds);
  }
  part->metadata_cpu_seconds = part->shard_cpu_seconds.back();
  part->shard_cpu_seconds.pop_back();
  for (const auto& [number, known] : board_->coordinators)
    part->groups.insert(part->groups.end(), known.groups.begin(), known.groups.end());
  part->links = board_->links;
  part->cluster.clock_off_ms = ClockOffMs(board_->peers).value_or(0);
  const MonoTime now = RealClock().Now();
  const ClusterView& view = broker.cluster_view();
  for (const raft::PeerState& peer : board_->peers) {
    // `bootstrap.nodes` may name brokers that have left the cluster since.
    if (view.FindBroker(part->cluster.node) && !view.FindBroker(peer.node)) continue;
    const auto& [control_up, bulk_up] = peer.lanes_up;
    MetricsInput::PeerRow row{peer.node,    peer.live,           control_up,        bulk_up,
                              std::nullopt, peer.clock_ahead_ms, peer.waiting_bytes};
    if (peer.last_heard) row.silence = now - *peer.last_heard;
    row.in_maintenance = view.InMaintenance(peer.node);
    row.restarting = view.RestartStageOf(peer.node, now) == RestartStage::kAway;
    part->peers.push_back(row);
  }
}

MetricsInput::BrokerPart MetricsSource::CollectBroker(Broker& broker) const {
  MetricsInput::BrokerPart part{
      .metrics = &broker.metrics(),
      .cluster = DescribeCluster(broker),
      .totals = broker.partitions().Totals(),
      .journal = broker.directory().journal_stats(),
      .space = broker.directory().space_stats(),
      .disk_watch = broker.directory().disk_watch_stats(),
      .scrub = broker.directory().scrub_stats(),
      .trimmed_segments = broker.directory().trimmed_segments(),
      .segment_writer = broker.directory().segment_writer_stats(),
      .dirty_bytes = broker.directory().dirty_bytes(),
      .dirty_budget_bytes = view_.dirty_budget_bytes,
      .request_memory_bytes = broker.gate().memory_used(),
      .request_memory_limit_bytes = broker.gate().memory_limit(),
      .topics = broker.catalogue().size(),
      .partitions = broker.catalogue().partition_count(),
      .disk_failed = !broker.health().ok(),
      .retention_paused = !broker.partitions().clock_watch().Check().empty(),
      .unclean_stops = view_.unclean_stops,
      .conditions = broker.CountConditions(),
  };
  if (const std::optional<BackupHealth> backup = broker.backup().health()) {
    part.backup_age_seconds =
        static_cast<double>(broker.partitions().clock_watch().BestWall() - backup->safe_until) /
        1000;
    part.backup_failing = !backup->failure.empty();
    if (backup->verified_since)
      part.backup_verification_age_seconds =
          static_cast<double>(std::max<int64_t>(
              broker.partitions().clock_watch().BestWall() - *backup->verified_since, 0)) /
          1000;
    part.backup_damaged_objects = backup->damaged_objects;
  }
  part.clients = broker.gate().client_load().Rows();
  part.archive = &broker.archive_metrics();
  if (view_.mirrors != nullptr) part.mirrors = view_.mirrors->Health().mirrors;
  AskThreads(broker, &part);
  AddLogs(broker, &part);
  AddMemoryShares(broker.gate(), view_.http_memory->load(), broker.directory().cached_index_bytes(),
                  &part);
  return part;
}

MetricsInput MetricsSource::Collect() {
  MetricsInput input;
  input.version = kVersion;
  input.started = view_.started;
  input.now = RealClock().Wall();
  input.process = ReadProcessStats();
  input.listeners = view_.connections.Report();
  input.messages = CountMessages();
  input.dropped_messages = CountDroppedMessages();
  if (view_.tls != nullptr) input.tls = view_.tls->Report();
  if (view_.external_tls != nullptr) input.external_tls = view_.external_tls->Report();
  input.kafka = view_.kafka.load(std::memory_order_acquire);
  input.amqp = view_.amqp.load(std::memory_order_acquire);
  if (auto space = view_.files.Space(view_.data_dir); space.ok()) input.disk = *space;
  if (Broker* broker = view_.broker.load(std::memory_order_acquire)) {
    input.ready = broker->serving();
    input.security = &broker->gate().security()->metrics();
    input.broker = CollectBroker(*broker);
    input.queues = broker->services().queues;
    input.delivery_peaks = &delivery_peaks_;
  }
  return input;
}

}  // namespace varve::server
