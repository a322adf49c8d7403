// MetricFamilies: builds one page of Prometheus' text format.
#ifndef VARVE_SERVER_LISTENERS_HTTP_METRICS_METRIC_FAMILIES_H_
#define VARVE_SERVER_LISTENERS_HTTP_METRICS_METRIC_FAMILIES_H_

#include <prometheus/metric_family.h>

#include <cstdint>
#include <limits>
#include <string>
#include <utility>
#include <vector>

#include "common/env/metric_cells.h"

namespace varve::server {

inline constexpr double kNanosPerSecond = 1e9;

// Not thread-safe. Families come out in the order in which they were added; a Family is valid until
// the next is added.
class MetricFamilies {
 public:
  using Labels = std::vector<prometheus::ClientMetric::Label>;

  class Family {
   public:
    explicit Family(prometheus::MetricFamily& family) : family_(family) {}

    void Add(const auto& number, Labels labels = {}) const {
      AddValue(static_cast<double>(number), std::move(labels));
    }
    // `scale` values are one unit of the metric: 1e9 for nanoseconds.
    template <uint64_t kFirst, size_t kCount>
    void AddHistogram(const DoublingCounts<kFirst, kCount>& counts, double scale,
                      Labels labels = {}) const {
      prometheus::ClientMetric& metric = family_.metric.emplace_back();
      metric.label = std::move(labels);
      uint64_t count = 0;
      for (size_t i = 0; i <= kCount; ++i) {
        count += counts.counts[i];
        const double bound = i < kCount ? static_cast<double>(counts.UpperBound(i)) / scale
                                        : std::numeric_limits<double>::infinity();
        metric.histogram.bucket.push_back({count, bound});
      }
      metric.histogram.sample_count = count;
      metric.histogram.sample_sum = static_cast<double>(counts.sum) / scale;
    }

   private:
    void AddValue(double value, Labels labels) const;

    prometheus::MetricFamily& family_;
  };

  Family Gauges(std::string name, std::string help) {
    return Add(std::move(name), prometheus::MetricType::Gauge, std::move(help));
  }
  Family Counters(std::string name, std::string help) {
    return Add(std::move(name), prometheus::MetricType::Counter, std::move(help));
  }
  Family Histograms(std::string name, std::string help) {
    return Add(std::move(name), prometheus::MetricType::Histogram, std::move(help));
  }

  // Families of one series.
  void Gauge(std::string name, std::string help, const auto& number, Labels labels = {}) {
    Gauges(std::move(name), std::move(help)).Add(number, std::move(labels));
  }
  void Counter(std::string name, std::string help, const auto& number) {
    Counters(std::move(name), std::move(help)).Add(number);
  }
  void Histogram(std::string name, std::string help, const auto& counts, double scale) {
    Histograms(std::move(name), std::move(help)).AddHistogram(counts, scale);
  }

  [[nodiscard]] std::string Text() const;

 private:
  Family Add(std::string name, prometheus::MetricType type, std::string help);

  std::vector<prometheus::MetricFamily> families_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_HTTP_METRICS_METRIC_FAMILIES_H_
