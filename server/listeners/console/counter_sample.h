// The counters behind the console's charts.
#ifndef VARVE_SERVER_LISTENERS_CONSOLE_COUNTER_SAMPLE_H_
#define VARVE_SERVER_LISTENERS_CONSOLE_COUNTER_SAMPLE_H_

#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "common/env/file_system.h"
#include "server/api/request_context.h"

namespace varve::server {

class Broker;

// The name of SampleCounters among the methods of BrokerCalls.
inline constexpr std::string_view kSampleMethod = "sample";

// Returns JSON. Unlike a scrape it asks no shard, so its cost does not grow with the partitions.
absl::StatusOr<std::string> SampleCounters(Broker& broker, const RequestContext& context,
                                           FileSystem& files, const std::string& data_dir);

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_CONSOLE_COUNTER_SAMPLE_H_
