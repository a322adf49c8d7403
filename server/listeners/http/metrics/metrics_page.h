// The /metrics page: names, labels and help texts of all exported series.
#ifndef VARVE_SERVER_LISTENERS_HTTP_METRICS_METRICS_PAGE_H_
#define VARVE_SERVER_LISTENERS_HTTP_METRICS_METRICS_PAGE_H_

#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "common/base/condition.h"
#include "common/env/file_system.h"
#include "raft/shell/peer_hub.h"
#include "server/api/activity_metrics.h"
#include "server/api/amqp_metrics.h"
#include "server/api/client_load.h"
#include "server/api/kafka_metrics.h"
#include "server/api/mirror_service.h"
#include "server/api/security.h"
#include "server/listeners/http/metrics/process_stats.h"
#include "server/net/connection_budget.h"
#include "server/net/tls/certificate_store.h"
#include "server/partition/log/partition_metrics.h"
#include "server/partition/partition_census.h"
#include "server/service/group_survey.h"
#include "storage/disk/disk_watch.h"
#include "storage/disk/space_class.h"
#include "storage/journal.h"
#include "storage/scrub_report.h"
#include "storage/segment_writer_stats.h"

namespace varve::server {

class BrokerMetrics;
class DeliveryPeaks;
class MetricFamilies;
class QueueService;
struct ArchiveMetrics;

// Logs that have series of their own.
inline constexpr size_t kMaxLogSeries = 1000;

// One scrape. `broker` is absent while the process still opens its data directory.
struct MetricsInput {
  // A partition's log here.
  struct LogRow {
    std::string topic;
    uint32_t partition = 0;
    Offset start, next_offset;
    uint64_t bytes = 0, segments = 0;
  };
  // Another broker, as this one hears it.
  struct PeerRow {
    NodeId node;
    bool live = false;
    bool control_up = false, bulk_up = false;
    std::optional<Nanos> silence;  // since its last heartbeat; never heard: none
    int64_t clock_ahead_ms = 0;
    size_t waiting_bytes = 0;
    bool in_maintenance = false;
    bool restarting = false;
  };
  // The cluster as this broker sees it.
  struct ClusterPart {
    ClusterId cluster;
    NodeId node;
    uint64_t brokers = 0, brokers_live = 0;
    uint64_t leaderless_partitions = 0;  // of topics
    uint64_t unserved_partitions = 0;
    bool is_controller = false;
    Index metadata_applied;
    uint32_t feature_level = 0;
    int64_t clock_off_ms = 0;  // ahead of the median of the live brokers
  };
  struct BrokerPart {
    BrokerMetrics* metrics = nullptr;  // never null
    ClusterPart cluster;
    PartitionTotals totals;
    PartitionCensus census;  // of shards that stand still, the one before
    uint64_t shards = 0, shards_stalled = 0;
    std::vector<double> shard_cpu_seconds;
    double metadata_cpu_seconds = 0;
    raft::PeerHubStats links;
    std::vector<PeerRow> peers;
    std::vector<GroupSight> groups;  // that this broker coordinates
    storage::JournalStats journal;
    storage::SpaceStats space;
    storage::DiskWatchStats disk_watch;
    storage::ScrubStats scrub;
    uint64_t trimmed_segments = 0;
    storage::SegmentWriterStats segment_writer;
    std::vector<LogRow> logs;
    // Of logs beyond kMaxLogSeries, and of internal ones.
    uint64_t other_log_bytes = 0, other_log_segments = 0;
    size_t dirty_bytes = 0, dirty_budget_bytes = 0;
    size_t request_memory_bytes = 0, request_memory_limit_bytes = 0;
    struct MemoryShare {
      std::string name;
      size_t used = 0, size = 0;
    };
    std::vector<MemoryShare> memory_shares = {};
    size_t memory_limit_bytes = 0;
    uint64_t memory_evictions = 0;
    uint64_t topics = 0, partitions = 0;
    bool disk_failed = false;
    bool retention_paused = false;
    uint64_t unclean_stops = 0;
    std::map<ConditionCode, uint64_t> conditions = {};
    double backup_age_seconds = 0;
    bool backup_failing = false;
    double backup_verification_age_seconds = 0;
    uint64_t backup_damaged_objects = 0;
    const ArchiveMetrics* archive = nullptr;
    std::vector<MirrorMetrics> mirrors = {};
    std::vector<ClientLoad::Row> clients = {};
  };
  std::string version;
  WallTime started, now;
  bool ready = false;
  std::optional<BrokerPart> broker;
  const KafkaMetrics* kafka = nullptr;        // null without a Kafka listener
  const AmqpMetrics* amqp = nullptr;          // null without an AMQP listener
  const SecurityMetrics* security = nullptr;  // null without a broker
  TlsReport tls;                              // all zero without TLS
  TlsReport external_tls;                     // all zero without settings of their own
  const QueueService* queues = nullptr;       // null until the broker is open
  DeliveryPeaks* delivery_peaks = nullptr;
  std::optional<SpaceInfo> disk;
  ProcessStats process;
  std::vector<ListenerReport> listeners;
  std::vector<std::pair<std::string_view, uint64_t>> messages;  // in the process's log, by level
  uint64_t dropped_messages = 0;
};

// The parts of the page that have a file of their own. `now` is by the clock that dates records.
void AddAmqp(MetricFamilies& page, const AmqpMetrics& metrics);
void AddArchive(MetricFamilies& page, const MetricsInput::BrokerPart& broker, WallTime now);
void AddConsumerGroups(MetricFamilies& page, const MetricsInput::BrokerPart& broker);
void AddKafka(MetricFamilies& page, const KafkaMetrics& metrics);
void AddRaft(MetricFamilies& page, const MetricsInput::BrokerPart& broker);
void AddPeers(MetricFamilies& page, const MetricsInput::BrokerPart& broker);
void AddRebalance(MetricFamilies& page, const RebalanceMetrics& metrics);
void AddSecurity(MetricFamilies& page, const SecurityMetrics& metrics);
void AddTls(MetricFamilies& page, const TlsReport& report, const TlsReport& external);
void AddTransactions(MetricFamilies& page, const MetricsInput::BrokerPart& broker, WallTime now);

// Prometheus' text format 0.0.4.
std::string RenderMetrics(const MetricsInput& input);
inline constexpr char kMetricsContentType[] = "text/plain; version=0.0.4; charset=utf-8";

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_HTTP_METRICS_METRICS_PAGE_H_
