// Metrics: serves the client's statistics at /metrics, with prometheus-cpp.
#ifndef VARVE_CLIENT_EXAMPLES_EVENT_LOOP_METRICS_H_
#define VARVE_CLIENT_EXAMPLES_EVENT_LOOP_METRICS_H_

#include <prometheus/counter.h>
#include <prometheus/exposer.h>
#include <prometheus/gauge.h>
#include <prometheus/registry.h>
#include <varve/varve.h>

class Metrics {
 public:
  explicit Metrics(const std::string& address) : exposer_(address) {
    exposer_.RegisterCollectable(registry_);
  }

  // Does its work at most once a second.
  void Update(const varve::Client& client, const varve::ProducerStats& producer,
              const varve::ConsumerStats& consumer) {
    const auto now = std::chrono::steady_clock::now();
    if (now < next_update_) return;
    next_update_ = now + std::chrono::seconds(1);
    SetCounter("copy_records_read_total", consumer.records);
    SetCounter("copy_records_delivered_total", producer.records_delivered);
    SetCounter("copy_reconnects_total", producer.reconnects);
    SetGauge("copy_buffered_bytes", static_cast<double>(producer.buffered_bytes));
    const std::chrono::duration<double> p99 = client.TakeLatency(varve::LatencyOf::kDelivery).p99;
    SetGauge("copy_delivery_p99_seconds", p99.count());
  }

 private:
  // The registry returns the existing metric for a name that it knows.
  void SetCounter(const std::string& name, uint64_t total) {
    auto& counter = prometheus::BuildCounter().Name(name).Register(*registry_).Add({});
    counter.Increment(static_cast<double>(total) - counter.Value());
  }
  void SetGauge(const std::string& name, double value) {
    prometheus::BuildGauge().Name(name).Register(*registry_).Add({}).Set(value);
  }

  const std::shared_ptr<prometheus::Registry> registry_ = std::make_shared<prometheus::Registry>();
  prometheus::Exposer exposer_;
  std::chrono::steady_clock::time_point next_update_;
};

#endif  // VARVE_CLIENT_EXAMPLES_EVENT_LOOP_METRICS_H_
