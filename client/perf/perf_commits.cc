// varve perf commits
#include <atomic>
#include <cerrno>
#include <chrono>
#include <memory>
#include <vector>

#include "client/cli/core/cli_error.h"
#include "client/cli/core/quantity.h"
#include "client/cli/core/terminal.h"
#include "client/perf/perf_commands.h"
#include "client/perf/perf_load.h"
#include "client/perf/perf_progress.h"
#include "client/perf/perf_topic.h"
#include "varve/consumer.h"

namespace varve::cli {
namespace {

using Clock = std::chrono::steady_clock;
constexpr std::chrono::seconds kCommitPatience{30};

struct PerfCommitsOptions {
  uint32_t partitions = 4;
  uint32_t groups = 1;
  std::chrono::nanoseconds duration = std::chrono::seconds(10);
  std::chrono::nanoseconds warmup = std::chrono::seconds(1);
  BrokerViewOptions broker;
};

struct CommitCounts {
  ConcurrentHistogram latency;
  std::atomic<uint64_t> committed = 0;
  FirstFailure failure;
};

// The only member of one group; it commits one offset of a partition after another.
class CommitLoop {
 public:
  CommitLoop(Consumer consumer, std::string topic, uint32_t partitions)
      : consumer_(std::move(consumer)), topic_(std::move(topic)), partitions_(partitions) {}

  // Until all partitions are this member's.
  Status Join() {
    const Clock::time_point end = Clock::now() + kCommitPatience;
    while (consumer_.assignment().size() < partitions_) {
      if (Clock::now() > end || Interrupted())
        return LocalError("a member got no partitions", ETIMEDOUT,
                          "Look at 'varve group describe'.");
      if (auto polled = consumer_.Poll(std::chrono::milliseconds(50)); !polled.ok())
        return polled.status();
    }
    return Status();
  }
  void Run(Clock::time_point end, CommitCounts& counts) {
    while (Clock::now() < end && !Interrupted() && counts.failure.Get().ok()) {
      const Clock::time_point begin = Clock::now();
      const TopicPartition partition{topic_, static_cast<uint32_t>(next_ % partitions_)};
      const int64_t offset = next_++ / partitions_;
      if (Status status = consumer_.Commit({{partition, offset}}, kCommitPatience); !status.ok())
        return counts.failure.Set(status);
      counts.latency.Record(static_cast<uint64_t>((Clock::now() - begin).count()));
      ++counts.committed;
    }
  }

 private:
  Consumer consumer_;
  const std::string topic_;
  const uint32_t partitions_;
  int64_t next_ = 0;
};

using CommitLoops = std::vector<std::unique_ptr<CommitLoop>>;

Result<CommitLoops> JoinGroups(const Client& client, const PerfCommitsOptions& options,
                               const std::string& topic) {
  CommitLoops loops;
  for (uint32_t i = 0; i < options.groups; ++i) {
    ConsumerOptions consumer;
    consumer.group = topic + "-" + std::to_string(i);
    consumer.topics = {topic};
    consumer.auto_commit = false;
    Result<Consumer> made = Consumer::Create(client, consumer);
    if (!made.ok()) return made.status();
    loops.push_back(std::make_unique<CommitLoop>(std::move(*made), topic, options.partitions));
  }
  for (const auto& loop : loops)
    if (Status status = loop->Join(); !status.ok()) return status;
  return loops;
}

Status MeasureCommits(const GlobalOptions& global, const PerfCommitsOptions& options,
                      CommitLoops& loops, PerfReport& report) {
  CommitCounts warmup, counts;
  RunLoops(loops, options.warmup, warmup);
  if (Status status = warmup.failure.Get(); !status.ok()) return status;
  CpuMeter cpu(options.broker.cpu, global.security, global.tokens);
  if (Status status = cpu.Start(); !status.ok()) return status;
  {
    const PerfProgress progress(global.quiet, "commits", "commit", [&] {
      return PerfSample{counts.committed, 0, 0, counts.latency.Snapshot()};
    });
    report.seconds = RunLoops(loops, options.duration, counts);
  }
  if (Status status = counts.failure.Get(); !status.ok()) return status;
  report.records = counts.committed;
  report.latency = counts.latency.Snapshot();
  return cpu.Finish(report);
}

void DeleteGroups(Admin& admin, const std::string& topic, uint32_t groups) {
  for (uint32_t i = 0; i < groups; ++i) {
    const std::string name = topic + "-" + std::to_string(i);
    if (const Status status = admin.DeleteGroup(name); !status.ok())
      return WriteErr("warning: the group " + name + " could not be deleted: " + status.ToString() +
                      "\n");
  }
}

CommandEnd PerfCommits(const GlobalOptions& global, const Client& client,
                       const PerfCommitsOptions& options) {
  Admin admin(client);
  PerfTopic topic(admin);
  if (Status status = topic.Prepare("", options.partitions); !status.ok()) return status;
  PerfReport report = BeginReport(global, "commits", options.broker.directory);
  report.unit = "commits";
  report.latency_meaning = "time to commit one offset, from the call to the reply";
  if (Status status = DescribeTarget(admin, global, topic.name(), report.settings); !status.ok())
    return status;
  report.settings["groups"] = options.groups;
  report.settings["warmup"] = ExactDuration(options.warmup);
  CatchInterrupts();
  auto loops = JoinGroups(client, options, topic.name());
  if (!loops.ok()) return loops.status();
  const Status measured = MeasureCommits(global, options, *loops, report);
  loops->clear();  // the members leave
  DeleteGroups(admin, topic.name(), options.groups);
  if (!measured.ok()) return measured;
  return FinishPerf(global, report);
}

}  // namespace

void AddPerfCommits(CLI::App& perf, CommandContext& context) {
  auto options = std::make_shared<PerfCommitsOptions>();
  CLI::App* command =
      AddCommand(perf, "commits", "Rate and latency of commits of consumer groups",
                 {"varve perf commits --duration 30s", "varve perf commits --groups 100 -o json"});
  AddNumber(*command, "-p,--partitions", options->partitions, "Partitions of the temporary topic")
      ->check(CLI::Range(1u, 1'000u));
  AddNumber(*command, "--groups", options->groups,
            "Number of groups, each with one member that commits continuously")
      ->check(CLI::Range(1u, 500u));
  AddDuration(*command, "--duration", options->duration, "Duration of the measurement");
  AddDuration(*command, "--warmup", options->warmup, "Warm-up time before the measurement");
  AddBrokerViewOptions(*command, options->broker);
  AddCommonOptions(*command, context.options, {"table", "json"});
  SetClientAction(*command, context, PerfCommits, options);
}

}  // namespace varve::cli
