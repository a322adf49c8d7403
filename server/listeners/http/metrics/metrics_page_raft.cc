#include <string>

#include "common/base/strings.h"
#include "server/api/feature_level.h"
#include "server/listeners/http/metrics/metric_families.h"
#include "server/listeners/http/metrics/metrics_page.h"

namespace varve::server {
namespace {

void AddCluster(MetricFamilies& page, const MetricsInput::BrokerPart& broker) {
  const MetricsInput::ClusterPart& cluster = broker.cluster;
  page.Gauge("varve_node_info", "Always 1; cluster and node are the labels.", 1,
             {{"cluster", cluster.cluster.ToString()}, {"node", StrCat(cluster.node)}});
  page.Gauge("varve_cluster_brokers", "Brokers in the cluster, according to the metadata here.",
             cluster.brokers);
  page.Gauge("varve_cluster_brokers_live", "Brokers whose heartbeats arrive here.",
             cluster.brokers_live);
  page.Gauge("varve_cluster_feature_level",
             "The cluster's feature level, according to the metadata here.", cluster.feature_level);
  page.Gauge("varve_max_feature_level", "The highest feature level that this broker supports.",
             kMaxFeatureLevel);
  page.Gauge("varve_controller_is_leader", "1 while this broker is the controller.",
             cluster.is_controller);
  page.Gauge("varve_metadata_applied_index", "Index of the last metadata log entry applied here.",
             cluster.metadata_applied.value());
  page.Gauge("varve_clock_off_seconds",
             "How far this clock is ahead of the median of at least three live brokers.",
             static_cast<double>(cluster.clock_off_ms) / 1e3);
  page.Gauge("varve_leaderless_partitions", "Partitions without a leader, as seen by this broker.",
             cluster.leaderless_partitions);
  page.Gauge("varve_unserved_partitions",
             "Partitions older than 30 s that no live broker claims to lead.",
             cluster.unserved_partitions);
  page.Gauge("varve_under_replicated_partitions",
             "Partitions led here with fewer in-sync replicas than they should have.",
             broker.census.under_replicated);
  page.Gauge("varve_partitions_awaiting_maintenance",
             "Under-replicated partitions led here that only lack brokers in maintenance.",
             broker.census.awaiting_maintenance);
  page.Gauge("varve_partitions_without_spare",
             "Partitions led here that lose their majority if one more replica fails.",
             broker.census.without_spare);
  page.Gauge("varve_suspect_replicas", "Replicas here that may have lost acknowledged data.",
             broker.census.suspect);
  page.Gauge("varve_damaged_replicas", "Replicas here with entries that fail verification.",
             broker.census.damaged);
  page.Gauge("varve_shards", "Threads that run partitions.", broker.shards);
  page.Gauge("varve_shards_stalled", "Shards that did not answer this scrape in time.",
             broker.shards_stalled);
  const auto cpu =
      page.Counters("varve_shard_cpu_seconds_total", "Processor time used by each shard.");
  for (size_t i = 0; i < broker.shard_cpu_seconds.size(); ++i)
    cpu.Add(broker.shard_cpu_seconds[i], {{"shard", StrCat(i)}});
  cpu.Add(broker.metadata_cpu_seconds, {{"shard", "metadata"}});
}

void AddGroups(MetricFamilies& page, const PartitionCensus& census) {
  const auto groups =
      page.Gauges("varve_raft_groups", "Replicas here by Raft role, including the metadata log.");
  groups.Add(census.leaders, {{"role", "leader"}});
  groups.Add(census.followers, {{"role", "follower"}});
  groups.Add(census.learners, {{"role", "learner"}});
  groups.Add(census.candidates, {{"role", "candidate"}});
  page.Gauge("varve_raft_groups_without_leader", "Replicas here without a known leader.",
             census.without_leader);
  page.Gauge("varve_raft_groups_asleep", "Replicas here that are quiescent.", census.asleep);
  page.Gauge("varve_raft_term_max", "Highest Raft term of the replicas here.",
             census.newest_term.value());
  page.Gauge("varve_raft_uncommitted_entries",
             "Entries of partitions led here that wait for a majority.",
             census.uncommitted_entries);
  page.Gauge("varve_raft_uncommitted_bytes", "Bytes of pending proposals in partitions led here.",
             census.uncommitted_bytes);
  page.Gauge("varve_raft_follower_lag_entries",
             "Total follower lag of partitions led here, in entries.", census.follower_lag_entries);
  page.Gauge("varve_raft_follower_lag_entries_max",
             "Largest lag of one follower of a partition led here, in entries.",
             census.follower_lag_entries_max);
  page.Gauge(
      "varve_raft_apply_lag_entries_max",
      "Largest number of committed entries that one internal partition here has yet to apply.",
      census.apply_lag_max);
  page.Gauge("varve_key_index_entries", "Entries in the indexes of keys of the replicas here.",
             census.index_entries);
  page.Gauge("varve_key_index_lag_records",
             "Committed records that the indexes of keys of the replicas here still lack.",
             census.index_lag_records);
  page.Gauge("varve_producers", "Idempotent producers that partitions led here remember.",
             census.producers);
  page.Gauge("varve_raft_installs_under_way",
             "Followers of partitions led here that are receiving a snapshot.",
             census.installs_under_way);
  page.Gauge("varve_compaction_waiting_bytes", "Bytes in closed segments that wait for compaction.",
             census.compaction_waiting_bytes);
  page.Gauge("varve_compactions_due", "Compacted logs here that are due for a pass.",
             census.compactions_due);
  page.Gauge("varve_raft_configuration_changes",
             "Partitions led here with a membership change in progress.",
             census.configuration_changes);
}

void AddCounts(MetricFamilies& page, const PartitionTotals& totals) {
  page.Counter("varve_raft_elections_total", "Elections started by replicas here.",
               totals.elections);
  page.Counter("varve_raft_leader_changes_total", "Leader changes seen by replicas here.",
               totals.leader_changes);
  page.Counter("varve_raft_unplanned_elections_total",
               "Elections started by replicas here that had lost their leader.",
               totals.unplanned_elections);
  page.Counter("varve_raft_failovers_total", "Unplanned elections that replicas here won.",
               totals.failovers);
  const auto steps = page.Counters("varve_raft_step_downs_total",
                                   "Times that a leader here stepped down, by cause.");
  for (size_t i = 0; i < totals.step_downs.size(); ++i)
    steps.Add(totals.step_downs[i], {{"cause", std::string(raft::kStepDownNames[i])}});
  const auto proposals =
      page.Counters("varve_raft_proposals_total", "Proposals to partitions led here, by result.");
  proposals.Add(totals.proposals_committed, {{"result", "committed"}});
  proposals.Add(totals.proposals_refused, {{"result", "refused"}});
  proposals.Add(totals.proposals_lost, {{"result", "lost"}});
  proposals.Add(totals.proposals_unknown, {{"result", "unknown"}});
  page.Counter("varve_raft_rejected_appends_total",
               "Appends that a follower rejected because its log differs or is shorter.",
               totals.rejected_appends);
  page.Counter("varve_raft_group_heartbeats_total",
               "Heartbeats that single Raft groups sent to unresponsive, late or new followers.",
               totals.group_heartbeats);
  page.Counter("varve_raft_refused_messages_total", "Raft messages rejected as invalid.",
               totals.refused_messages);
  page.Counter("varve_raft_deaf_messages_total",
               "Raft messages ignored because the sending process had already ended.",
               totals.deaf_messages);
  page.Counter("varve_raft_installs_offered_total", "Snapshots offered to followers.",
               totals.installs_offered);
  page.Counter("varve_raft_installs_begun_total", "Snapshot installs started by replicas here.",
               totals.installs_begun);
  page.Counter("varve_raft_installs_taken_total", "Snapshot installs that completed.",
               totals.installs_taken);
  page.Counter("varve_raft_installs_failed_total", "Snapshot installs that failed.",
               totals.installs_failed);
  page.Counter("varve_segments_repaired_total", "Damaged segments fetched from another replica.",
               totals.segments_repaired);
  page.Counter("varve_recovery_bytes_total",
               "Bytes fetched or served for replicas that are catching up.", totals.recovery_bytes);
}

void AddCompaction(MetricFamilies& page, const PartitionTotals& totals) {
  page.Counter("varve_compactions_total", "Compaction passes over a log.", totals.compactions);
  page.Counter("varve_compactions_failed_total", "Compaction passes that failed.",
               totals.compactions_failed);
  page.Counter("varve_compacted_records_total", "Records removed by compaction.",
               totals.records_compacted);
  page.Counter("varve_compaction_read_bytes_total",
               "Bytes read by compaction, including passes in progress.",
               totals.compaction_bytes_read);
}

void AddLinkCounts(MetricFamilies& page, const raft::PeerHubStats& links) {
  page.Counter("varve_peer_heartbeats_out_total", "Heartbeats sent to other brokers.",
               links.heartbeats_out);
  page.Counter("varve_peer_heartbeats_in_total", "Heartbeats received from other brokers.",
               links.heartbeats_in);
  page.Counter("varve_peer_packets_out_total", "Packets sent to other brokers.", links.packets_out);
  page.Counter("varve_peer_packets_in_total", "Packets received from other brokers.",
               links.packets_in);
  page.Counter("varve_peer_bytes_out_total", "Bytes sent to other brokers.", links.bytes_out);
  page.Counter("varve_peer_bytes_in_total", "Bytes received from other brokers.", links.bytes_in);
  page.Counter("varve_peer_messages_out_total", "Messages sent to other brokers.",
               links.messages_out);
  page.Counter("varve_peer_messages_dropped_total",
               "Messages dropped because a broker was unreachable or its queue was full.",
               links.messages_dropped);
  page.Counter("varve_peer_connections_lost_total", "Connections to other brokers that broke.",
               links.connections_lost);
  page.Counter("varve_peer_packets_refused_total",
               "Packets from other brokers that could not be decoded.", links.packets_refused);
}

}  // namespace

void AddRaft(MetricFamilies& page, const MetricsInput::BrokerPart& broker) {
  AddCluster(page, broker);
  AddGroups(page, broker.census);
  AddCounts(page, broker.totals);
  AddCompaction(page, broker.totals);
  page.Histogram("varve_raft_append_seconds",
                 "Time from sending an append until the follower acknowledges it as durable.",
                 broker.totals.append_round_trip, kNanosPerSecond);
  page.Histogram("varve_raft_commit_seconds", "Time from the proposal of a batch to its commit.",
                 broker.totals.commit_latency, kNanosPerSecond);
}

void AddPeers(MetricFamilies& page, const MetricsInput::BrokerPart& broker) {
  AddLinkCounts(page, broker.links);
  const auto add = [&](const char* name, const char* help, auto value) {
    const auto family = page.Gauges(name, help);
    for (const MetricsInput::PeerRow& peer : broker.peers)
      family.Add(value(peer), {{"peer", StrCat(peer.node)}});
  };
  using Row = MetricsInput::PeerRow;
  add("varve_peer_live", "1 while heartbeats from the peer arrive.",
      [](const Row& peer) { return peer.live; });
  const auto maintenance =
      page.Gauges("varve_peer_in_maintenance", "1 while the peer is in maintenance.");
  for (const Row& peer : broker.peers)
    maintenance.Add(peer.in_maintenance,
                    {{"cluster", broker.cluster.cluster.ToString()}, {"peer", StrCat(peer.node)}});
  const auto restarting =
      page.Gauges("varve_peer_restarting",
                  "1 from the peer's clean stop until it is ready again, for at most 3 minutes.");
  for (const Row& peer : broker.peers)
    restarting.Add(peer.restarting,
                   {{"cluster", broker.cluster.cluster.ToString()}, {"peer", StrCat(peer.node)}});
  add("varve_peer_clock_ahead_seconds", "How far the peer's clock is ahead of this broker's.",
      [](const Row& peer) { return static_cast<double>(peer.clock_ahead_ms) / 1e3; });
  add("varve_peer_waiting_bytes", "Bytes of entries queued for the peer.",
      [](const Row& peer) { return peer.waiting_bytes; });
  const auto silence =
      page.Gauges("varve_peer_silence_seconds",
                  "Time since the peer's last heartbeat; absent before the first.");
  for (const Row& peer : broker.peers)
    if (peer.silence)
      silence.Add(static_cast<double>(*peer.silence) / kNanosPerSecond,
                  {{"peer", StrCat(peer.node)}});
  const auto lanes = page.Gauges("varve_peer_lane_up",
                                 "1 while the connection to the peer is up, for each channel.");
  for (const Row& peer : broker.peers) {
    lanes.Add(peer.control_up, {{"peer", StrCat(peer.node)}, {"lane", "control"}});
    lanes.Add(peer.bulk_up, {{"peer", StrCat(peer.node)}, {"lane", "bulk"}});
  }
}

}  // namespace varve::server
