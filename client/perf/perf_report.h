// PerfReport: what a measurement found, with everything needed to judge and repeat it.
#ifndef VARVE_CLIENT_PERF_PERF_REPORT_H_
#define VARVE_CLIENT_PERF_PERF_REPORT_H_

#include <cstdint>
#include <nlohmann/json.hpp>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "client/cli/core/command.h"
#include "client/cli/core/run_context.h"
#include "common/base/histogram.h"

namespace varve::cli {

using stats::Histogram;

struct PerfReport {
  std::string benchmark;         // "produce"
  std::string command;           // to run it again
  std::string unit = "records";  // what `records` counts, for people
  double seconds = 0;            // that `records` and `bytes` took
  uint64_t records = 0;
  uint64_t bytes = 0;  // of keys and values, or written
  uint64_t failed = 0;
  std::string latency_meaning;  // empty: no latency was measured
  Histogram latency;            // nanoseconds
  // Instead of `latency` where several things are compared: each with its name, as "join_moved".
  std::vector<std::pair<std::string, Histogram>> latencies;
  bool uses_broker = true;
  double client_cpu_seconds = 0;
  std::optional<double> broker_cpu_seconds;
  // What was set, and what the broker says about itself: names to strings or numbers, in order.
  nlohmann::ordered_json settings = nlohmann::ordered_json::object();
  RunContext context;
};

// Tables for people, or one JSON object (docs/reference/cli-json.md).
std::string RenderPerfReport(const PerfReport& report, OutputFormat format, bool bold);

}  // namespace varve::cli

#endif  // VARVE_CLIENT_PERF_PERF_REPORT_H_
