#include "server/listeners/http/metrics/metrics_page_transactions.h"

#include <algorithm>
#include <array>
#include <string>

namespace varve::server {
namespace {

using prometheus::MetricFamily;
using prometheus::MetricType;

// By the numbers of TransactionDecider.
constexpr std::array<const char*, 4> kDeciders{"producer", "timeout", "successor", "operator"};

void AddEnded(MetricFamilies& page, const TransactionMetrics& metrics) {
  MetricFamily& family = page.Add("varve_transactions_total", MetricType::Counter,
                                  "Transactions that this broker ended, by outcome and cause.");
  const auto add = [&](const Counter& count, const char* outcome, const char* by) {
    MetricFamilies::AddCounter(family, static_cast<double>(count.value()),
                               {{"outcome", outcome}, {"by", by}});
  };
  add(metrics.committed, "committed", kDeciders[0]);
  for (size_t by = 0; by < kDeciders.size(); ++by)
    add(metrics.aborted[by], "aborted", kDeciders[by]);
}

}  // namespace

void AddTransactions(MetricFamilies& page, const MetricsInput::BrokerPart& broker, WallTime now) {
  const PartitionCensus& census = broker.census;
  AddEnded(page, broker.metrics->transactions);
  page.Gauge("varve_transactions_open", "Open transactions that this broker coordinates.",
             static_cast<double>(census.transactions_open));
  page.Gauge("varve_transaction_markers_missing",
             "Transaction markers that this coordinator still has to write.",
             static_cast<double>(census.markers_missing));
  page.Gauge("varve_held_back_records",
             "Records in partitions led here that an open transaction hides from read-committed "
             "consumers.",
             static_cast<double>(census.held_back_records));
  const int64_t held_ms = census.held_back_since ? now - *census.held_back_since : 0;
  page.Gauge("varve_held_back_seconds",
             "Age of the oldest open transaction in a partition led here, from its first record.",
             static_cast<double>(std::max<int64_t>(held_ms, 0)) / 1e3);
}

}  // namespace varve::server
