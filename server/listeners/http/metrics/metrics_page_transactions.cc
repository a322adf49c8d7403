#include <algorithm>
#include <array>

#include "server/api/broker_metrics.h"
#include "server/listeners/http/metrics/metric_families.h"
#include "server/listeners/http/metrics/metrics_page.h"

namespace varve::server {
namespace {

// By the numbers of TransactionDecider.
constexpr std::array<const char*, 4> kDeciders{"producer", "timeout", "successor", "operator"};

void AddEnded(MetricFamilies& page, const TransactionMetrics& metrics) {
  const auto family = page.Counters("varve_transactions_total",
                                    "Transactions that this broker ended, by outcome and cause.");
  family.Add(metrics.committed.value(), {{"outcome", "committed"}, {"by", kDeciders[0]}});
  for (size_t by = 0; by < kDeciders.size(); ++by)
    family.Add(metrics.aborted[by].value(), {{"outcome", "aborted"}, {"by", kDeciders[by]}});
}

}  // namespace

void AddTransactions(MetricFamilies& page, const MetricsInput::BrokerPart& broker, WallTime now) {
  const PartitionCensus& census = broker.census;
  AddEnded(page, broker.metrics->transactions);
  page.Gauge("varve_transactions_open", "Open transactions that this broker coordinates.",
             census.transactions_open);
  page.Gauge("varve_transaction_markers_missing",
             "Transaction markers that this coordinator still has to write.",
             census.markers_missing);
  page.Gauge("varve_held_back_records",
             "Records in partitions led here that an open transaction hides from read-committed "
             "consumers.",
             census.held_back_records);
  const int64_t held_ms = census.held_back_since ? now - *census.held_back_since : 0;
  page.Gauge("varve_held_back_seconds",
             "Age of the oldest open transaction in a partition led here, from its first record.",
             static_cast<double>(std::max<int64_t>(held_ms, 0)) / 1e3);
}

}  // namespace varve::server
