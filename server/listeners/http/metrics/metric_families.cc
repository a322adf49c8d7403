#include "server/listeners/http/metrics/metric_families.h"

#include <prometheus/text_serializer.h>

#include <sstream>

namespace varve::server {

using prometheus::ClientMetric;
using prometheus::MetricFamily;
using prometheus::MetricType;

void MetricFamilies::Family::AddValue(double value, Labels labels) const {
  ClientMetric& metric = family_.metric.emplace_back();
  metric.label = std::move(labels);
  (family_.type == MetricType::Counter ? metric.counter.value : metric.gauge.value) = value;
}

MetricFamilies::Family MetricFamilies::Add(std::string name, MetricType type, std::string help) {
  MetricFamily& family = families_.emplace_back();
  family.name = std::move(name);
  family.help = std::move(help);
  family.type = type;
  return Family(family);
}

std::string MetricFamilies::Text() const {
  std::ostringstream out;
  prometheus::TextSerializer().Serialize(out, families_);
  return out.str();
}

}  // namespace varve::server
