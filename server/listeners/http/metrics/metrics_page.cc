#include "server/listeners/http/metrics/metrics_page.h"

#include <vector>

#include "common/base/error.h"
#include "server/api/broker_metrics.h"
#include "server/api/gate.h"
#include "server/api/queue_service.h"
#include "server/api/rpc_table.h"
#include "server/listeners/http/metrics/metric_families.h"
#include "server/listeners/http/metrics/metrics_page_queues.h"

namespace varve::server {
namespace {

using Page = MetricFamilies;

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
    const auto family = page.Counters(column.name, column.help);
    for (const auto& [name, cells] : rows)
      family.Add(((*cells).*column.cell).value(), {{"topic", name}, {"api", "varve"}});
    for (const auto& [name, cells] : kafka_rows)
      family.Add(((*cells).*column.cell).value(), {{"topic", name}, {"api", "kafka"}});
  }
  const auto conflicts = page.Counters("varve_append_conflicts_total",
                                       "Conditional appends that were refused with a conflict.");
  for (const auto& [name, cells] : rows)
    conflicts.Add(cells->append_conflicts.value(), {{"topic", name}});
}

void AddClients(Page& page, const std::vector<ClientLoad::Row>& clients) {
  const auto add = [&](const char* name, const char* help, uint64_t ClientLoad::Row::*bytes) {
    const auto family = page.Counters(name, help);
    for (const ClientLoad::Row& row : clients)
      family.Add(row.*bytes, {{"user", row.user}, {"client_id", row.client_id}});
  };
  add("varve_client_bytes_in_total",
      "Bytes of records and messages that a user, or a client id without a login, has sent.",
      &ClientLoad::Row::bytes_in);
  add("varve_client_bytes_out_total",
      "Bytes of records and messages that a user, or a client id without a login, has received.",
      &ClientLoad::Row::bytes_out);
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
  const auto requests = page.Counters("varve_requests_total", "Requests received.");
  for (const RpcRow& row : RpcRows())
    requests.Add(metrics.rpc(row.rpc).requests.value(),
                 {{"api", "varve"}, {"method", std::string(row.method)}});
  for (const RpcRow& row : kafka_rpcs)
    requests.Add(metrics.rpc(row.rpc, MetricsApi::kKafka).requests.value(),
                 {{"api", "kafka"}, {"method", std::string(row.method)}});
  const auto latency =
      page.Histograms("varve_request_seconds", "Time from the arrival of a request to its reply.");
  for (const RpcRow& row : RpcRows())
    latency.AddHistogram(metrics.rpc(row.rpc).latency.Read(), kNanosPerSecond,
                         {{"api", "varve"}, {"method", std::string(row.method)}});
  for (const RpcRow& row : kafka_rpcs)
    latency.AddHistogram(metrics.rpc(row.rpc, MetricsApi::kKafka).latency.Read(), kNanosPerSecond,
                         {{"api", "kafka"}, {"method", std::string(row.method)}});
  page.Histogram("varve_produce_seconds",
                 "Time from the arrival of a batch to its acknowledgement.",
                 metrics.produce_latency.Read(), kNanosPerSecond);
  const auto errors =
      page.Counters("varve_request_errors_total", "Requests refused or failed, by reason.");
  for (const MetricsApi api : {MetricsApi::kVarve, MetricsApi::kKafka})
    for (const auto& [what, count] : metrics.Errors(api))
      errors.Add(count, {{"api", api == MetricsApi::kKafka ? "kafka" : "varve"},
                         {"method", std::string(RowOf(what.first).method)},
                         {"reason", std::string(InfoOf(what.second).name)}});
  page.Counter("varve_batches_refused_total", "Batches that failed validation.",
               metrics.batches_refused.value());
  page.Gauge("varve_produce_streams", "Open produce streams.",
             metrics.produce_sessions.load(std::memory_order_relaxed));
  page.Gauge("varve_subscribe_streams", "Open subscriptions.",
             metrics.subscribe_sessions.load(std::memory_order_relaxed));
}

void AddDisk(Page& page, const MetricsInput::BrokerPart& broker) {
  page.Gauge("varve_reserve_bytes", "Space reserved for a full disk.", broker.space.reserve);
  page.Gauge("varve_reserve_target_bytes",
             "Target size of the reserve; below it, writes fail with NO_SPACE.",
             broker.space.reserve_target);
  page.Counter("varve_reserve_draws_total", "Segment writes that took space from the reserve.",
               broker.space.draws);
  page.Gauge("varve_disk_full", "1 while writes fail with NO_SPACE.", broker.space.is_short);
  page.Gauge("varve_disk_slow", "1 while a read, write or sync takes too long.",
             broker.disk_watch.slow);
  page.Counter("varve_disk_stalls_total",
               "Reads, writes and syncs that took storage.stall_after or longer.",
               broker.disk_watch.stalls);
  page.Counter("varve_disk_stalled_seconds_total",
               "Total duration of stalled reads, writes and syncs.",
               static_cast<double>(broker.disk_watch.stalled) / kNanosPerSecond);
  const auto stalls =
      page.Counters("varve_stalls_total",
                    "Stalls of the journal's disk or of a thread that lasted over half a second.");
  stalls.Add(broker.disk_watch.notable, {{"cause", "disk"}});
  stalls.Add(broker.links.stalls, {{"cause", "thread"}});
}

void AddLogs(Page& page, const MetricsInput::BrokerPart& broker) {
  const auto add = [&](const char* name, const char* help, auto value) {
    const auto family = page.Gauges(name, help);
    for (const MetricsInput::LogRow& row : broker.logs)
      family.Add(value(row), {{"topic", row.topic}, {"partition", std::to_string(row.partition)}});
    return family;
  };
  add("varve_log_start_offset", "First offset of the partition on this disk.",
      [](const MetricsInput::LogRow& row) { return row.start.value(); });
  add("varve_log_end_offset", "Offset after the partition's last record.",
      [](const MetricsInput::LogRow& row) { return row.next_offset.value(); });
  const auto bytes = add("varve_log_size_bytes", "Bytes of the partition's segments here.",
                         [](const MetricsInput::LogRow& row) { return row.bytes; });
  bytes.Add(broker.other_log_bytes, {{"topic", "_other"}});
  const auto segments = add("varve_log_segments", "Segment files of the partition here.",
                            [](const MetricsInput::LogRow& row) { return row.segments; });
  segments.Add(broker.other_log_segments, {{"topic", "_other"}});
}

void AddScrub(Page& page, const storage::ScrubStats& scrub) {
  page.Counter("varve_scrubbed_bytes_total", "Bytes of segments verified by scrubbing.",
               scrub.bytes);
  page.Counter("varve_scrub_passes_total", "Completed scrub passes over all segments.",
               scrub.passes);
  page.Gauge("varve_scrub_last_pass_seconds", "Duration of the last complete scrub pass.",
             static_cast<double>(scrub.last_pass) / kNanosPerSecond);
  page.Counter("varve_scrub_damaged_total", "Damaged ranges that scrubbing found.", scrub.damaged);
  page.Counter("varve_scrub_errors_total",
               "Failed reads of stored data, by the scrubber or any other reader.", scrub.errors);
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
  page.Histogram("varve_journal_sync_seconds", "Duration of a journal commit's write and sync.",
                 journal.sync_latency, kNanosPerSecond);
  page.Histogram("varve_journal_commit_frames", "Frames per group commit.", journal.commit_frames,
                 1);
  page.Histogram("varve_journal_commit_bytes", "Bytes per group commit.", journal.commit_bytes, 1);
  page.Gauge("varve_journal_queue_frames", "Frames that wait for a commit.",
             journal.waiting_frames);
  page.Gauge("varve_journal_queue_bytes", "Bytes of the frames that wait for a commit.",
             journal.waiting_bytes);
  page.Gauge("varve_journal_live_files", "Journal files that a restart would read.",
             journal.live_files);
  page.Gauge("varve_journal_spare_files", "Journal files that are ready for reuse.",
             journal.spare_files);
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
  page.Counter("varve_segment_sync_seconds_total",
               "Total duration of background syncs of segments.",
               static_cast<double>(writer.sync_time) / kNanosPerSecond);
  page.Gauge("varve_dirty_bytes", "Bytes in the journal that are not yet in segments.",
             broker.dirty_bytes);
  page.Gauge("varve_dirty_budget_bytes", "Dirty bytes at which appends start to wait.",
             broker.dirty_budget_bytes);
  page.Gauge("varve_requests_in_flight", "Requests in flight, excluding streams.",
             broker.metrics->requests_in_flight);
  page.Gauge("varve_request_memory_bytes", "Memory held by requests in flight.",
             broker.request_memory_bytes);
  page.Gauge("varve_request_memory_limit_bytes",
             "Request memory above which requests fail with OVERLOADED.",
             broker.request_memory_limit_bytes);
  page.Gauge("varve_topics", "Topics in the cluster.", broker.topics);
  page.Gauge("varve_partitions", "Partitions of all topics.", broker.partitions);
  page.Gauge("varve_disk_failed", "1 after a disk error; the broker then accepts no more writes.",
             broker.disk_failed);
  page.Gauge("varve_retention_paused",
             "1 while time-based retention is paused because the clock cannot be trusted.",
             broker.retention_paused);
  page.Gauge("varve_backup_age_seconds",
             "Age of the newest restore point that is complete or only awaits the copy after a "
             "restore; 0 except on the controller of a cluster with a backup.",
             broker.backup_age_seconds);
  page.Gauge("varve_backup_failing",
             "1 while the latest attempt to make a complete restore point has failed; 0 except on "
             "the controller.",
             broker.backup_failing);
  page.Gauge("varve_backup_verification_age_seconds",
             "Time since the last finished scheduled verification of the backup began; 0 except on "
             "the controller.",
             broker.backup_verification_age_seconds);
  page.Gauge("varve_backup_damaged_objects",
             "Objects that restore points need and the scheduled verification found missing or "
             "damaged; 0 except on the controller.",
             broker.backup_damaged_objects);
}

void AddMirrors(Page& page, const std::vector<MirrorMetrics>& mirrors) {
  const auto seconds = page.Gauges(
      "varve_mirror_lag_seconds",
      "Longest time since a mirrored partition led here had every committed record of its source.");
  for (const MirrorMetrics& one : mirrors)
    seconds.Add(static_cast<double>(one.lag_ms) / 1e3, {{"mirror", one.mirror}});
  const auto records =
      page.Gauges("varve_mirror_lag_records",
                  "Offsets that the mirrored partitions led here still have to copy; absent while "
                  "that is not known.");
  for (const MirrorMetrics& one : mirrors)
    if (one.lag_records >= 0) records.Add(one.lag_records, {{"mirror", one.mirror}});
  const auto stopped = page.Gauges("varve_mirror_stopped_partitions",
                                   "Mirrored partitions led here that a problem has stopped.");
  for (const MirrorMetrics& one : mirrors)
    stopped.Add(one.stopped_partitions, {{"mirror", one.mirror}});
  const auto bytes =
      page.Counters("varve_mirror_copied_bytes_total",
                    "Bytes of batches that this broker has copied from the mirror's source.");
  for (const MirrorMetrics& one : mirrors) bytes.Add(one.copied_bytes, {{"mirror", one.mirror}});
}

void AddConditions(Page& page, const std::map<ConditionCode, uint64_t>& counts) {
  const auto family =
      page.Gauges("varve_conditions", "Conditions that this broker reports to 'varve doctor'.");
  for (const ConditionInfo& info : AllConditions()) {
    const auto found = counts.find(info.code);
    family.Add(found == counts.end() ? 0 : static_cast<double>(found->second),
               {{"code", std::string(info.name)}, {"level", std::string(NameOf(info.severity))}});
  }
}

void AddProcess(Page& page, const MetricsInput& input) {
  page.Gauge("varve_build_info", "Always 1; the version is the label.", 1,
             {{"version", input.version}});
  page.Gauge("varve_start_timestamp_seconds", "When the process started, Unix time.",
             static_cast<double>(input.started.value()) / 1e3);
  if (input.broker)
    page.Counter("varve_unclean_stops_total",
                 "Processes on this data directory that ended without a clean stop.",
                 input.broker->unclean_stops);
  page.Gauge("varve_ready", "1 while requests are served.", input.ready);
  if (input.disk) {
    page.Gauge("varve_disk_free_bytes", "Free space of the data directory's file system.",
               input.disk->free_bytes);
    page.Gauge("varve_disk_total_bytes", "Size of the data directory's file system.",
               input.disk->total_bytes);
  }
  page.Counter("process_cpu_seconds_total", "Processor time used.", input.process.cpu_seconds);
  page.Gauge("process_resident_memory_bytes", "Resident memory.", input.process.resident_bytes);
  page.Gauge("process_open_fds", "Open file descriptors.", input.process.open_fds);
  page.Gauge("process_max_fds", "Limit of open file descriptors.", input.process.max_fds);
  page.Gauge("process_threads", "Threads.", input.process.threads);
  const auto messages =
      page.Counters("varve_logged_messages_total", "Messages that the process logged, by level.");
  for (const auto& [level, count] : input.messages)
    messages.Add(count, {{"level", std::string(level)}});
  page.Counter("varve_log_lines_dropped_total",
               "Log lines lost because standard error was blocked or failed.",
               input.dropped_messages);
}

void AddListeners(Page& page, const std::vector<ListenerReport>& listeners) {
  if (listeners.empty()) return;
  const auto add = [&listeners](const Page::Family& family, auto ListenerReport::*value) {
    for (const ListenerReport& row : listeners) family.Add(row.*value, {{"listener", row.name}});
  };
  add(page.Gauges("varve_connections", "Open connections."), &ListenerReport::open);
  add(page.Gauges("varve_connections_limit",
                  "Maximum open connections; the client listeners share one limit."),
      &ListenerReport::limit);
  add(page.Counters("varve_connections_accepted_total", "Connections accepted."),
      &ListenerReport::accepted);
  add(page.Counters("varve_connections_refused_total",
                    "Connections closed because the limit was reached."),
      &ListenerReport::refused);
}

void AddMemory(Page& page, const MetricsInput::BrokerPart& broker) {
  page.Gauge("varve_memory_limit_bytes",
             "The memory limit from the setting or the cgroup; 0 if there is none.",
             broker.memory_limit_bytes);
  const auto used = page.Gauges("varve_memory_used_bytes", "Memory in use, by share.");
  for (const auto& share : broker.memory_shares) used.Add(share.used, {{"share", share.name}});
  const auto sizes =
      page.Gauges("varve_memory_share_bytes", "The size of each share of the memory limit.");
  for (const auto& share : broker.memory_shares) sizes.Add(share.size, {{"share", share.name}});
  page.Counter("varve_memory_evictions_total",
               "Times that the broker ended a connection or its stalled calls to free memory.",
               broker.memory_evictions);
}

}  // namespace

std::string RenderMetrics(const MetricsInput& input) {
  Page page;
  AddProcess(page, input);
  AddListeners(page, input.listeners);
  AddTls(page, input.tls, input.external_tls);
  if (input.broker) {
    AddTopics(page, *input.broker->metrics);
    AddClients(page, input.broker->clients);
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
    AddQueues(
        page, [&input](QueueVisitor visit) { input.queues->VisitLedQueues(visit); },
        input.delivery_peaks);
  if (input.queues != nullptr) AddQueueDrops(page, input.queues->Drops());
  if (input.kafka != nullptr) AddKafka(page, *input.kafka);
  if (input.amqp != nullptr) AddAmqp(page, *input.amqp);
  return page.Text();
}

}  // namespace varve::server
