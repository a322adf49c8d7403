// BrokerMetrics: what the broker counts about itself, cheap enough for the hot path, read at
// scrape.
//
// Names, labels and help texts of the exported series live in
// server/listeners/http/metrics/metrics_page.cc.
#ifndef VARVE_SERVER_API_BROKER_METRICS_H_
#define VARVE_SERVER_API_BROKER_METRICS_H_

#include <algorithm>
#include <array>
#include <atomic>
#include <cstdint>
#include <map>
#include <mutex>
#include <string_view>
#include <vector>

#include "common/base/error.h"
#include "common/env/metric_cells.h"
#include "server/api/activity_metrics.h"
#include "server/api/named_cells.h"
#include "server/api/rpc_table.h"

namespace varve::server {

// The values of the label `api`.
enum class MetricsApi : uint8_t { kVarve, kKafka };
inline MetricsApi MetricsApiOf(std::string_view listener) {
  return listener == "kafka" ? MetricsApi::kKafka : MetricsApi::kVarve;
}

class BrokerMetrics {
 public:
  static constexpr size_t kRpcs = kRpcCount;
  struct RpcMetrics {
    Counter requests;
    LatencyHistogram latency;
  };
  [[nodiscard]] RpcMetrics& rpc(Rpc which, MetricsApi api = MetricsApi::kVarve) {
    return rpcs_[static_cast<size_t>(api)][static_cast<size_t>(which)];
  }
  // From the arrival of a batch to its acknowledgement.
  LatencyHistogram produce_latency;
  Counter batches_refused;
  std::atomic<int64_t> produce_sessions{0}, subscribe_sessions{0};

  // Counts a request that has ended, and its error if it has one.
  void CountRequest(Rpc which, const absl::Status& status, Nanos duration,
                    MetricsApi api = MetricsApi::kVarve);
  // Counts a request that a listener has refused before any service saw it.
  void CountRefusal(Rpc which, Reason reason, MetricsApi api = MetricsApi::kVarve);
  // Counts the failed items of one request, once for each reason. An item is a Status or has one.
  template <class Item>
  void CountItemErrors(Rpc which, const std::vector<Item>& items,
                       MetricsApi api = MetricsApi::kVarve) {
    std::vector<Reason> counted;
    for (const Item& item : items) {
      if (StatusOfItem(item).ok()) continue;
      const Reason reason = ReasonOf(StatusOfItem(item));
      // A conditional append expects conflicts, and they have their own counter.
      if (reason == Reason::OFFSET_CONFLICT || std::ranges::count(counted, reason) > 0) continue;
      counted.push_back(reason);
      CountError(which, reason, api);
    }
  }
  void CountError(Rpc which, Reason reason, MetricsApi api = MetricsApi::kVarve);
  // (rpc, reason) with their counts, in order.
  [[nodiscard]] std::vector<std::pair<std::pair<Rpc, Reason>, uint64_t>> Errors(
      MetricsApi api = MetricsApi::kVarve) const;

  NamedCells<TopicMetrics> topics{kMaxTopicSeries};
  NamedCells<TopicMetrics> kafka_topics{kMaxTopicSeries};
  [[nodiscard]] NamedCells<TopicMetrics>& TopicsOf(MetricsApi api) {
    return api == MetricsApi::kKafka ? kafka_topics : topics;
  }
  // Of the groups that this broker coordinates.
  NamedCells<GroupMetrics> groups{kMaxGroupSeries};
  NamedCells<ShareMetrics> share_groups{kMaxGroupSeries};
  TransactionMetrics transactions;
  RebalanceMetrics rebalance;
  std::atomic<int64_t> requests_in_flight{0};

 private:
  static const absl::Status& StatusOfItem(const absl::Status& item) { return item; }
  static const absl::Status& StatusOfItem(const auto& item) { return item.status; }

  std::array<std::array<RpcMetrics, kRpcs>, 2> rpcs_;  // By MetricsApi, as is errors_.
  mutable std::mutex mutex_;
  std::array<std::map<std::pair<Rpc, Reason>, uint64_t>, 2> errors_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_API_BROKER_METRICS_H_
