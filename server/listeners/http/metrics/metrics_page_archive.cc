#include <algorithm>

#include "server/listeners/http/metrics/metric_families.h"
#include "server/listeners/http/metrics/metrics_page.h"
#include "server/object_storage/archive/archive_parts.h"

namespace varve::server {

void AddArchive(MetricFamilies& page, const MetricsInput::BrokerPart& broker, WallTime now) {
  const PartitionCensus& census = broker.census;
  page.Gauge("varve_archive_bytes", "Bytes in the object store of the tiered partitions led here.",
             census.archived_bytes);
  page.Gauge("varve_archive_segments",
             "Segments in the object store of the tiered partitions led here.",
             census.archived_segments);
  const ArchiveBacklog& backlog = census.archive_backlog;
  page.Gauge("varve_archive_lag_bytes",
             "Bytes of closed segments that wait for their upload from here.", backlog.bytes);
  page.Gauge("varve_archive_lag_seconds",
             "Time since the oldest of the waiting segments was closed.",
             static_cast<double>(std::max<int64_t>(now - backlog.since.value_or(now), 0)) / 1e3);
  const auto count = [&broker](Counter ArchiveMetrics::*cell) {
    return broker.archive != nullptr ? (broker.archive->*cell).value() : 0;
  };
  page.Counter("varve_archive_uploaded_bytes_total",
               "Bytes that tiered partitions wrote to the object store.",
               count(&ArchiveMetrics::uploaded_bytes));
  page.Counter("varve_archive_uploads_failed_total", "Uploads of segments and pages that failed.",
               count(&ArchiveMetrics::uploads_failed));
  page.Counter("varve_archive_read_bytes_total",
               "Bytes of archived records that were given to readers.",
               count(&ArchiveMetrics::read_bytes));
  page.Counter("varve_archive_downloaded_bytes_total",
               "Bytes that were downloaded for readers, including read-ahead.",
               count(&ArchiveMetrics::downloaded_bytes));
  page.Counter("varve_archive_reads_failed_total",
               "Reads and searches of archived records that failed.",
               count(&ArchiveMetrics::reads_failed));
}

}  // namespace varve::server
