// What the commands of `varve perf` share.
#ifndef VARVE_CLIENT_PERF_PERF_COMMANDS_H_
#define VARVE_CLIENT_PERF_PERF_COMMANDS_H_

#include <chrono>
#include <mutex>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "client/cli/core/command_options.h"
#include "client/perf/perf_report.h"
#include "client/perf/process_cpu.h"
#include "varve/admin.h"

namespace varve::cli {

// The options that say where the broker's CPU time and disk are seen.
struct BrokerViewOptions {
  BrokerCpuSource cpu;
  std::string directory;
};
void AddBrokerViewOptions(CLI::App& command, BrokerViewOptions& options);

// How long a measurement goes on; without either limit, 10 s.
struct PerfLimits {
  uint64_t records = 0;                  // 0: no limit
  std::chrono::nanoseconds duration{0};  // 0: no limit
  [[nodiscard]] PerfLimits OrDefault() const;
};
void AddPerfLimits(CLI::App& command, PerfLimits& limits, const std::string& what);

// CPU seconds used from Start to Finish, on both sides.
class CpuMeter {
 public:
  CpuMeter(BrokerCpuSource source, SecurityOptions security, TokenOptions tokens = {})
      : source_(std::move(source)), security_(std::move(security)), tokens_(std::move(tokens)) {}
  Status Start();
  Status Finish(PerfReport& report);

 private:
  BrokerCpuSource source_;
  SecurityOptions security_;
  TokenOptions tokens_;
  double own_ = 0;
  std::optional<double> broker_;
};

// What went wrong first, on whichever thread.
class FirstFailure {
 public:
  void Set(const Status& status) {
    std::lock_guard lock(mutex_);
    if (status_.ok()) status_ = status;
  }
  [[nodiscard]] Status Get() const {
    std::lock_guard lock(mutex_);
    return status_;
  }

 private:
  mutable std::mutex mutex_;
  Status status_;
};

// Runs all loops at once for `time`, each on a thread of its own. Returns the seconds that it took.
template <class Loops, class Counts>
double RunLoops(Loops& loops, std::chrono::nanoseconds time, Counts& counts) {
  const auto begin = std::chrono::steady_clock::now();
  std::vector<std::thread> threads;
  threads.reserve(loops.size());
  for (auto& loop : loops)
    threads.emplace_back([&, each = loop.get()] { each->Run(begin + time, counts); });
  for (std::thread& thread : threads) thread.join();
  return std::chrono::duration<double>(std::chrono::steady_clock::now() - begin).count();
}

// A report that knows the command, this machine, and the file system of `directory`.
PerfReport BeginReport(const GlobalOptions& global, std::string benchmark,
                       const std::string& directory);

// Adds what the broker says about itself and the topic.
Status DescribeTarget(Admin& admin, const GlobalOptions& global, const std::string& topic,
                      nlohmann::ordered_json& settings);

// Prints the report; OK.
CommandEnd FinishPerf(const GlobalOptions& global, const PerfReport& report);

void AddPerfRebalance(CLI::App& perf, CommandContext& context);

}  // namespace varve::cli

#endif  // VARVE_CLIENT_PERF_PERF_COMMANDS_H_
