// LatencyTable: the histograms behind Client::TakeLatency.
#ifndef VARVE_CLIENT_CORE_LATENCY_TABLE_H_
#define VARVE_CLIENT_CORE_LATENCY_TABLE_H_

#include <algorithm>
#include <chrono>
#include <map>
#include <mutex>

#include "common/base/histogram.h"
#include "common/env/clock.h"
#include "varve/client.h"

namespace varve::client {

// Thread-safe. A histogram takes memory only while it has values.
class LatencyTable {
 public:
  void Record(LatencyOf operation, Nanos latency) {
    const std::lock_guard lock(mutex_);
    histograms_[operation].Record(static_cast<uint64_t>(std::max<Nanos>(latency, 0)));
  }

  Latency Take(LatencyOf operation) {
    std::unique_lock lock(mutex_);
    const auto taken = histograms_.extract(operation);
    lock.unlock();
    if (taken.empty()) return {};
    const stats::Histogram& values = taken.mapped();
    const auto micros = [](auto nanos) {
      return std::chrono::microseconds(static_cast<int64_t>(nanos / kMicrosecond));
    };
    return {.count = values.count(),
            .mean = micros(values.mean()),
            .p50 = micros(values.Percentile(50)),
            .p99 = micros(values.Percentile(99)),
            .p999 = micros(values.Percentile(99.9)),
            .max = micros(values.max())};
  }

 private:
  std::mutex mutex_;
  std::map<LatencyOf, stats::Histogram> histograms_;
};

}  // namespace varve::client

#endif  // VARVE_CLIENT_CORE_LATENCY_TABLE_H_
