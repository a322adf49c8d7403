#include "server/listeners/http/metrics/metrics_page.h"

#include <utility>
#include <vector>

#include "common/base/error.h"
#include "server/api/gate.h"
#include "server/api/queue_service.h"
#include "server/listeners/http/metrics/metric_families.h"
#include "server/listeners/http/metrics/metrics_page_amqp.h"
#include "server/listeners/http/metrics/metrics_page_archive.h"
#include "server/listeners/http/metrics/metrics_page_groups.h"
#include "server/listeners/http/metrics/metrics_page_kafka.h"
#include "server/listeners/http/metrics/metrics_page_queues.h"
#include "server/listeners/http/metrics/metrics_page_raft.h"
#include "server/listeners/http/metrics/metrics_page_rebalance.h"
#include "server/listeners/http/metrics/metrics_page_security.h"
#include "server/listeners/http/metrics/metrics_page_tls.h"
#include "server/listeners/http/metrics/metrics_page_transactions.h"

namespace varve::server {
namespace {

using Page = MetricFamilies;
using prometheus::MetricFamily;
using prometheus::MetricType;

void AddTopics(Page& page, const BrokerMetrics& metrics) {
  struct Column {
    const char* name;
    const char* help;
    Counter TopicMetrics::*cell;
  };
  constexpr Column kColumns[] = {
      {"varve_records_in_total", "Records acknowledged to producers.", &TopicMetrics::records_in},
      {"varve_bytes_in_total", "Bytes of acknowledged batches, as stored.",
       &TopicMetrics::bytes_in},
      {"varve_batches_in_total", "Batches acknowledged to producers.", &TopicMetrics::batches_in},
      {"varve_batches_repeated_total",
       "Duplicate batches from idempotent producers that were not appended again.",
       &TopicMetrics::batches_repeated},
      {"varve_records_out_total", "Records sent to consumers.", &TopicMetrics::records_out},
      {"varve_bytes_out_total", "Bytes of batches sent to consumers.", &TopicMetrics::bytes_out},
  };
  const auto rows = metrics.topics.Rows();
  const auto kafka_rows = metrics.kafka_topics.Rows();
  for (const Column& column : kColumns) {
    MetricFamily& family = page.Add(column.name, MetricType::Counter, column.help);
    for (const auto& [name, cells] : rows)
      Page::AddCounter(family, static_cast<double>(((*cells).*column.cell).value()),
                       {{"topic", name}, {"api", "varve"}});
    for (const auto& [name, cells] : kafka_rows)
      Page::AddCounter(family, static_cast<double>(((*cells).*column.cell).value()),
                       {{"topic", name}, {"api", "kafka"}});
  }
}

// A Kafka request is counted as the RPC that serves it. Most RPCs serve none and get no series.
std::vector<RpcRow> RpcsUsedByKafka(BrokerMetrics& metrics) {
  std::vector<RpcRow> used;
  for (const RpcRow& row : RpcRows())
    if (metrics.rpc(row.rpc, MetricsApi::kKafka).requests.value() > 0) used.push_back(row);
  return used;
}

void AddRequests(Page& page, const MetricsInput::BrokerPart& broker) {
  BrokerMetrics& metrics = *broker.metrics;
  const std::vector<RpcRow> kafka_rpcs = RpcsUsedByKafka(metrics);
  MetricFamily& requests =
      page.Add("varve_requests_total", MetricType::Counter, "Requests received.");
  for (const RpcRow& row : RpcRows())
    Page::AddCounter(requests, static_cast<double>(metrics.rpc(row.rpc).requests.value()),
                     {{"api", "varve"}, {"method", std::string(row.method)}});
  for (const RpcRow& row : kafka_rpcs)
    Page::AddCounter(requests,
                     static_cast<double>(metrics.rpc(row.rpc, MetricsApi::kKafka).requests.value()),
                     {{"api", "kafka"}, {"method", std::string(row.method)}});
  MetricFamily& latency = page.Add("varve_request_seconds", MetricType::Histogram,
                                   "Time from the arrival of a request to its reply.");
  for (const RpcRow& row : RpcRows())
    Page::AddHistogram(latency, metrics.rpc(row.rpc).latency.Read(), kNanosPerSecond,
                       {{"api", "varve"}, {"method", std::string(row.method)}});
  for (const RpcRow& row : kafka_rpcs)
    Page::AddHistogram(latency, metrics.rpc(row.rpc, MetricsApi::kKafka).latency.Read(),
                       kNanosPerSecond, {{"api", "kafka"}, {"method", std::string(row.method)}});
  page.Histogram("varve_produce_seconds",
                 "Time from the arrival of a batch to its acknowledgement.",
                 metrics.produce_latency.Read(), kNanosPerSecond);
  MetricFamily& errors = page.Add("varve_request_errors_total", MetricType::Counter,
                                  "Requests refused or failed, by reason.");
  for (const MetricsApi api : {MetricsApi::kVarve, MetricsApi::kKafka})
    for (const auto& [what, count] : metrics.Errors(api))
      Page::AddCounter(errors, static_cast<double>(count),
                       {{"api", api == MetricsApi::kKafka ? "kafka" : "varve"},
                        {"method", std::string(RowOf(what.first).method)},
                        {"reason", std::string(InfoOf(what.second).name)}});
  page.Counter("varve_batches_refused_total", "Batches that failed validation.",
               metrics.batches_refused.value());
  page.Gauge("varve_produce_streams", "Open produce streams.",
             static_cast<double>(metrics.produce_sessions.load(std::memory_order_relaxed)));
  page.Gauge("varve_subscribe_streams", "Open subscriptions.",
             static_cast<double>(metrics.subscribe_sessions.load(std::memory_order_relaxed)));
}

void AddDisk(Page& page, const MetricsInput::BrokerPart& broker) {
  page.Gauge("varve_reserve_bytes", "Space reserved for a full disk.",
             static_cast<double>(broker.space.reserve));
  page.Gauge("varve_reserve_target_bytes",
             "Target size of the reserve; below it, writes fail with NO_SPACE.",
             static_cast<double>(broker.space.reserve_target));
  page.Counter("varve_reserve_draws_total", "Segment writes that took space from the reserve.",
               broker.space.draws);
  page.Gauge("varve_disk_full", "1 while writes fail with NO_SPACE.",
             broker.space.is_short ? 1 : 0);
  page.Gauge("varve_disk_slow", "1 while a write or sync of the journal takes too long.",
             broker.disk_watch.slow ? 1 : 0);
  page.Counter("varve_disk_stalls_total",
               "Writes and syncs of the journal that took storage.stall_after or longer.",
               broker.disk_watch.stalls);
  Page::AddCounter(page.Add("varve_disk_stalled_seconds_total", MetricType::Counter,
                            "Total duration of stalled journal writes and syncs."),
                   static_cast<double>(broker.disk_watch.stalled) / kNanosPerSecond, {});
  MetricFamily& stalls =
      page.Add("varve_stalls_total", MetricType::Counter,
               "Stalls of the journal's disk or of a thread that lasted over half a second.");
  Page::AddCounter(stalls, static_cast<double>(broker.disk_watch.notable), {{"cause", "disk"}});
  Page::AddCounter(stalls, static_cast<double>(broker.links.stalls), {{"cause", "thread"}});
}

void AddLogs(Page& page, const MetricsInput::BrokerPart& broker) {
  const auto add = [&](const char* name, const char* help, auto value) -> MetricFamily& {
    MetricFamily& family = page.Add(name, MetricType::Gauge, help);
    for (const MetricsInput::LogRow& row : broker.logs)
      Page::AddGauge(family, static_cast<double>(value(row)),
                     {{"topic", row.topic}, {"partition", std::to_string(row.partition)}});
    return family;
  };
  add("varve_log_start_offset", "First offset of the partition on this disk.",
      [](const MetricsInput::LogRow& row) { return row.start.value(); });
  add("varve_log_end_offset", "Offset after the partition's last record.",
      [](const MetricsInput::LogRow& row) { return row.next_offset.value(); });
  MetricFamily& bytes = add("varve_log_size_bytes", "Bytes of the partition's segments here.",
                            [](const MetricsInput::LogRow& row) { return row.bytes; });
  Page::AddGauge(bytes, static_cast<double>(broker.other_log_bytes), {{"topic", "_other"}});
  MetricFamily& segments = add("varve_log_segments", "Segment files of the partition here.",
                               [](const MetricsInput::LogRow& row) { return row.segments; });
  Page::AddGauge(segments, static_cast<double>(broker.other_log_segments), {{"topic", "_other"}});
}

void AddScrub(Page& page, const storage::ScrubStats& scrub) {
  page.Counter("varve_scrubbed_bytes_total", "Bytes of segments verified by scrubbing.",
               scrub.bytes);
  page.Counter("varve_scrub_passes_total", "Completed scrub passes over all segments.",
               scrub.passes);
  page.Gauge("varve_scrub_last_pass_seconds", "Duration of the last complete scrub pass.",
             static_cast<double>(scrub.last_pass) / kNanosPerSecond);
  page.Counter("varve_scrub_damaged_total", "Damaged ranges that scrubbing found.", scrub.damaged);
  page.Counter("varve_scrub_errors_total", "Read errors during scrubbing.", scrub.errors);
}

void AddJournal(Page& page, const storage::JournalStats& journal) {
  page.Counter("varve_journal_commits_total", "Group commits: one write and one sync each.",
               journal.commits);
  page.Counter("varve_journal_frames_total", "Journal frames made durable.", journal.frames);
  page.Counter("varve_journal_bytes_total", "Bytes written to the journal.", journal.bytes);
  page.Counter("varve_journal_referenced_bytes_total",
               "Bytes synced in segments instead of the journal.", journal.referenced_bytes);
  page.Counter("varve_journal_seals_total", "Empty commits written when the journal became idle.",
               journal.seals);
  page.Counter("varve_journal_recycled_files_total", "Journal files reused.", journal.recycled);
  page.Counter("varve_journal_checkpoints_total", "Checkpoints written.", journal.checkpoints);
  page.Histogram("varve_journal_sync_seconds", "Duration of journal syncs.", journal.sync_latency,
                 kNanosPerSecond);
  page.Histogram("varve_journal_commit_frames", "Frames per group commit.", journal.commit_frames,
                 1);
  page.Histogram("varve_journal_commit_bytes", "Bytes per group commit.", journal.commit_bytes, 1);
  page.Gauge("varve_journal_queue_frames", "Frames that wait for a commit.",
             static_cast<double>(journal.waiting_frames));
  page.Gauge("varve_journal_queue_bytes", "Bytes of the frames that wait for a commit.",
             static_cast<double>(journal.waiting_bytes));
  page.Gauge("varve_journal_live_files", "Journal files that a restart would read.",
             static_cast<double>(journal.live_files));
  page.Gauge("varve_journal_spare_files", "Journal files that are ready for reuse.",
             static_cast<double>(journal.spare_files));
}

void AddStorage(Page& page, const MetricsInput::BrokerPart& broker) {
  AddJournal(page, broker.journal);
  page.Counter("varve_trimmed_segments_total",
               "Segment files removed by trimming, compaction or repair.", broker.trimmed_segments);
  AddDisk(page, broker);
  AddScrub(page, broker.scrub);
  const storage::SegmentWriterStats& writer = broker.segment_writer;
  page.Counter("varve_segments_created_total", "Segment files started by appends.", writer.created);
  page.Counter("varve_segment_syncs_total", "Background syncs of one replica's segments.",
               writer.syncs);
  Page::AddCounter(page.Add("varve_segment_sync_seconds_total", MetricType::Counter,
                            "Total duration of background syncs of segments."),
                   static_cast<double>(writer.sync_time) / kNanosPerSecond, {});
  page.Gauge("varve_dirty_bytes", "Bytes in the journal that are not yet in segments.",
             static_cast<double>(broker.dirty_bytes));
  page.Gauge("varve_dirty_budget_bytes", "Dirty bytes at which appends start to wait.",
             static_cast<double>(broker.dirty_budget_bytes));
  page.Gauge("varve_requests_in_flight", "Requests in flight, excluding streams.",
             static_cast<double>(broker.metrics->requests_in_flight));
  page.Gauge("varve_request_memory_bytes", "Memory held by requests in flight.",
             static_cast<double>(broker.request_memory_bytes));
  page.Gauge("varve_request_memory_limit_bytes",
             "Request memory above which requests fail with OVERLOADED.",
             static_cast<double>(broker.request_memory_limit_bytes));
  page.Gauge("varve_topics", "Topics in the cluster.", static_cast<double>(broker.topics));
  page.Gauge("varve_partitions", "Partitions of all topics.",
             static_cast<double>(broker.partitions));
  page.Gauge("varve_disk_failed", "1 after a disk error; the broker then accepts no more writes.",
             broker.disk_failed ? 1 : 0);
  page.Gauge("varve_retention_paused",
             "1 while time-based retention is paused because the clock cannot be trusted.",
             broker.retention_paused ? 1 : 0);
  page.Gauge("varve_backup_age_seconds",
             "Age of the newest restore point that is complete or only awaits the copy after a "
             "restore; 0 except on the controller of a cluster with a backup.",
             broker.backup_age_seconds);
  page.Gauge("varve_backup_failing",
             "1 while the latest attempt to make a complete restore point has failed; 0 except on "
             "the controller.",
             broker.backup_failing ? 1 : 0);
  page.Gauge("varve_backup_verification_age_seconds",
             "Time since the last finished scheduled verification of the backup began; 0 except on "
             "the controller.",
             broker.backup_verification_age_seconds);
  page.Gauge("varve_backup_damaged_objects",
             "Objects that restore points need and the scheduled verification found missing or "
             "damaged; 0 except on the controller.",
             static_cast<double>(broker.backup_damaged_objects));
}

void AddMirrors(Page& page, const std::vector<MirrorMetrics>& mirrors) {
  MetricFamily& seconds = page.Add(
      "varve_mirror_lag_seconds", MetricType::Gauge,
      "Longest time since a mirrored partition led here had every committed record of its source.");
  for (const MirrorMetrics& one : mirrors)
    Page::AddGauge(seconds, static_cast<double>(one.lag_ms) / 1e3, {{"mirror", one.mirror}});
  MetricFamily& records =
      page.Add("varve_mirror_lag_records", MetricType::Gauge,
               "Offsets that the mirrored partitions led here still have to copy; absent while "
               "that is not known.");
  for (const MirrorMetrics& one : mirrors)
    if (one.lag_records >= 0)
      Page::AddGauge(records, static_cast<double>(one.lag_records), {{"mirror", one.mirror}});
  MetricFamily& stopped = page.Add("varve_mirror_stopped_partitions", MetricType::Gauge,
                                   "Mirrored partitions led here that a problem has stopped.");
  for (const MirrorMetrics& one : mirrors)
    Page::AddGauge(stopped, static_cast<double>(one.stopped_partitions), {{"mirror", one.mirror}});
  MetricFamily& bytes =
      page.Add("varve_mirror_copied_bytes_total", MetricType::Counter,
               "Bytes of batches that this broker has copied from the mirror's source.");
  for (const MirrorMetrics& one : mirrors)
    Page::AddCounter(bytes, static_cast<double>(one.copied_bytes), {{"mirror", one.mirror}});
}

void AddConditions(Page& page, const std::map<ConditionCode, uint64_t>& counts) {
  MetricFamily& family = page.Add("varve_conditions", MetricType::Gauge,
                                  "Conditions that this broker reports to 'varve doctor'.");
  for (const ConditionInfo& info : AllConditions()) {
    const auto found = counts.find(info.code);
    Page::AddGauge(
        family, found == counts.end() ? 0 : static_cast<double>(found->second),
        {{"code", std::string(info.name)}, {"level", std::string(NameOf(info.severity))}});
  }
}

void AddProcess(Page& page, const MetricsInput& input) {
  page.Gauge("varve_build_info", "Always 1; the version is the label.", 1,
             {{"version", input.version}});
  page.Gauge("varve_start_timestamp_seconds", "When the process started, Unix time.",
             static_cast<double>(input.started.value()) / 1e3);
  page.Gauge("varve_ready", "1 while requests are served.", input.ready ? 1 : 0);
  if (input.disk) {
    page.Gauge("varve_disk_free_bytes", "Free space of the data directory's file system.",
               static_cast<double>(input.disk->free_bytes));
    page.Gauge("varve_disk_total_bytes", "Size of the data directory's file system.",
               static_cast<double>(input.disk->total_bytes));
  }
  Page::AddCounter(
      page.Add("process_cpu_seconds_total", MetricType::Counter, "Processor time used."),
      input.process.cpu_seconds, {});
  page.Gauge("process_resident_memory_bytes", "Resident memory.",
             static_cast<double>(input.process.resident_bytes));
  page.Gauge("process_open_fds", "Open file descriptors.",
             static_cast<double>(input.process.open_fds));
  page.Gauge("process_max_fds", "Limit of open file descriptors.",
             static_cast<double>(input.process.max_fds));
  page.Gauge("process_threads", "Threads.", static_cast<double>(input.process.threads));
  MetricFamily& messages = page.Add("varve_logged_messages_total", MetricType::Counter,
                                    "Messages that the process logged, by level.");
  for (const auto& [level, count] : input.messages)
    Page::AddCounter(messages, static_cast<double>(count), {{"level", std::string(level)}});
}

void AddListeners(Page& page, const std::vector<ListenerReport>& listeners) {
  if (listeners.empty()) return;
  MetricFamily& open = page.Add("varve_connections", MetricType::Gauge, "Open connections.");
  for (const ListenerReport& row : listeners)
    Page::AddGauge(open, static_cast<double>(row.open), {{"listener", row.name}});
  MetricFamily& limit = page.Add("varve_connections_limit", MetricType::Gauge,
                                 "Maximum open connections; the client listeners share one limit.");
  for (const ListenerReport& row : listeners)
    Page::AddGauge(limit, static_cast<double>(row.limit), {{"listener", row.name}});
  MetricFamily& accepted =
      page.Add("varve_connections_accepted_total", MetricType::Counter, "Connections accepted.");
  for (const ListenerReport& row : listeners)
    Page::AddCounter(accepted, static_cast<double>(row.accepted), {{"listener", row.name}});
  MetricFamily& refused = page.Add("varve_connections_refused_total", MetricType::Counter,
                                   "Connections closed because the limit was reached.");
  for (const ListenerReport& row : listeners)
    Page::AddCounter(refused, static_cast<double>(row.refused), {{"listener", row.name}});
}

void AddMemory(Page& page, const MetricsInput::BrokerPart& broker) {
  page.Gauge("varve_memory_limit_bytes",
             "The memory limit from the setting or the cgroup; 0 if there is none.",
             static_cast<double>(broker.memory_limit_bytes));
  auto& used = page.Add("varve_memory_used_bytes", prometheus::MetricType::Gauge,
                        "Memory in use, by share.");
  for (const auto& share : broker.memory_shares)
    Page::AddGauge(used, static_cast<double>(share.used), {{"share", share.name}});
  auto& sizes = page.Add("varve_memory_share_bytes", prometheus::MetricType::Gauge,
                         "The size of each share of the memory limit.");
  for (const auto& share : broker.memory_shares)
    Page::AddGauge(sizes, static_cast<double>(share.size), {{"share", share.name}});
  page.Counter("varve_memory_evictions_total", "Connections that the broker closed to free memory.",
               broker.memory_evictions);
}

}  // namespace

std::string RenderMetrics(const MetricsInput& input) {
  Page page;
  AddProcess(page, input);
  AddListeners(page, input.listeners);
  AddTls(page, input.tls);
  if (input.broker) {
    AddTopics(page, *input.broker->metrics);
    AddRequests(page, *input.broker);
    AddMemory(page, *input.broker);
    AddStorage(page, *input.broker);
    AddLogs(page, *input.broker);
    AddConditions(page, input.broker->conditions);
    AddRaft(page, *input.broker);
    AddPeers(page, *input.broker);
    AddConsumerGroups(page, *input.broker);
    AddTransactions(page, *input.broker, input.now);
    AddArchive(page, *input.broker, input.now);
    AddMirrors(page, input.broker->mirrors);
    AddRebalance(page, input.broker->metrics->rebalance);
  }
  if (input.security != nullptr) AddSecurity(page, *input.security);
  if (input.queues != nullptr)
    AddQueues(page, [&input](QueueVisitor visit) { input.queues->VisitLedQueues(visit); });
  if (input.queues != nullptr) AddQueueDrops(page, input.queues->Drops());
  if (input.kafka != nullptr) AddKafka(page, *input.kafka);
  if (input.amqp != nullptr) AddAmqp(page, *input.amqp);
  return page.Text();
}

}  // namespace varve::server
