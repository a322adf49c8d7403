#include "client/perf/perf_commands.h"

#include <unistd.h>

#include "client/cli/core/terminal.h"

namespace varve::cli {

void AddBrokerViewOptions(CLI::App& command, BrokerViewOptions& options) {
  AddValue(command, "--broker-pid", "PID", options.cpu.pid,
           "Process id of a local broker, to report its CPU time")
      ->check(CLI::PositiveNumber);
  AddValue(command, "--metrics", "URL", options.cpu.metrics_url,
           "URL of the broker's metrics, to report its process_cpu_seconds_total");
  AddValue(command, "--broker-dir", "DIR", options.directory,
           "Data directory of a local broker, to report its file system");
}

PerfLimits PerfLimits::OrDefault() const {
  if (records > 0 || duration.count() > 0) return *this;
  return {.records = 0, .duration = std::chrono::seconds(10)};
}

void AddPerfLimits(CLI::App& command, PerfLimits& limits, const std::string& what) {
  AddValue(command, "--records", "N", limits.records, "Stop after this many " + what);
  AddDuration(command, "--duration", limits.duration,
              "Stop after this time; 10s when no limit is given");
}

Status CpuMeter::Start() {
  Result<std::optional<double>> broker = BrokerCpuSeconds(source_, security_, tokens_);
  if (!broker.ok()) return broker.status();
  broker_ = *broker;
  own_ = OwnCpuSeconds();
  return Status();
}

Status CpuMeter::Finish(PerfReport& report) {
  report.client_cpu_seconds = OwnCpuSeconds() - own_;
  Result<std::optional<double>> broker = BrokerCpuSeconds(source_, security_, tokens_);
  if (!broker.ok()) return broker.status();
  if (broker_ && *broker) report.broker_cpu_seconds = **broker - *broker_;
  return Status();
}

PerfReport BeginReport(const GlobalOptions& global, std::string benchmark,
                       const std::string& directory) {
  PerfReport report;
  report.benchmark = std::move(benchmark);
  report.command = global.command_text;
  report.context = ReadRunContext(directory);
  return report;
}

Status DescribeTarget(Admin& admin, const GlobalOptions& global, const std::string& topic,
                      nlohmann::ordered_json& settings) {
  const Result<Features> features = admin.GetFeatures();
  if (!features.ok()) return features.status();
  const Result<TopicDescription> description = admin.GetTopic(topic);
  if (!description.ok()) return description.status();
  settings["server"] = global.server;
  settings["broker_version"] = features->version;
  settings["topic"] = topic;
  settings["partitions"] = description->partition_count;
  settings["replication_factor"] = description->replication_factor;
  settings["acks"] = "all: a majority has synced the record to disk (fdatasync)";
  return Status();
}

CommandEnd FinishPerf(const GlobalOptions& global, const PerfReport& report) {
  return WriteOut(RenderPerfReport(report, global.output, UseColour(STDOUT_FILENO)));
}

void AddPerfCommands(CLI::App& root, CommandContext& context) {
  CLI::App* perf = AddCommandGroup(
      root, "perf", "Measure producing, consuming, transactions, consumer groups and the disk");
  AddPerfProduce(*perf, context);
  AddPerfConsume(*perf, context);
  AddPerfTransactions(*perf, context);
  AddPerfCommits(*perf, context);
  AddPerfRebalance(*perf, context);
  AddPerfFsync(*perf, context);
}

}  // namespace varve::cli
