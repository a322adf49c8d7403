#include "server/listeners/console/counter_sample.h"

#include <nlohmann/json.hpp>

#include "common/base/error.h"
#include "server/api/broker_metrics.h"
#include "server/broker/broker.h"

namespace varve::server {

absl::StatusOr<std::string> SampleCounters(Broker& broker, const RequestContext& context,
                                           FileSystem& files, const std::string& data_dir) {
  VARVE_RETURN_IF_ERROR(broker.gate().Authorize(context, Operation::kDescribe, kClusterResource));
  BrokerMetrics& metrics = broker.metrics();
  uint64_t records_in = 0, records_out = 0, bytes_in = 0, bytes_out = 0;
  for (const MetricsApi api : {MetricsApi::kVarve, MetricsApi::kKafka}) {
    for (const auto& [topic, cells] : metrics.TopicsOf(api).Rows()) {
      records_in += cells->records_in.value();
      records_out += cells->records_out.value();
      bytes_in += cells->bytes_in.value();
      bytes_out += cells->bytes_out.value();
    }
  }
  const SpaceInfo disk = files.Space(data_dir).value_or(SpaceInfo{});
  return nlohmann::json{{"clockMs", (RealClock().Now() - MonoTime()) / kMillisecond},
                        {"recordsIn", records_in},
                        {"recordsOut", records_out},
                        {"bytesIn", bytes_in},
                        {"bytesOut", bytes_out},
                        {"firstBucketMs", static_cast<double>(LatencyCounts::UpperBound(0)) /
                                              static_cast<double>(kMillisecond)},
                        {"produceCounts", metrics.produce_latency.Read().counts},
                        {"diskFree", disk.free_bytes},
                        {"diskTotal", disk.total_bytes}}
      .dump();
}

}  // namespace varve::server
