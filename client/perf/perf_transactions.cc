// varve perf transactions
#include <atomic>
#include <chrono>
#include <memory>
#include <vector>

#include "client/cli/core/quantity.h"
#include "client/cli/core/terminal.h"
#include "client/perf/perf_commands.h"
#include "client/perf/perf_load.h"
#include "client/perf/perf_progress.h"
#include "client/perf/perf_topic.h"
#include "varve/transaction.h"

namespace varve::cli {
namespace {

using Clock = std::chrono::steady_clock;
constexpr std::chrono::seconds kPatience{60};

struct PerfTransactionsOptions {
  std::string topic;
  uint32_t partitions = 4;
  uint32_t producers = 1;
  uint32_t records = 1;
  uint32_t abort_percent = 0;
  uint64_t size = 1024;
  std::chrono::nanoseconds duration = std::chrono::seconds(10);
  std::chrono::nanoseconds warmup = std::chrono::seconds(1);
  BrokerViewOptions broker;
};

uint64_t NanosSince(Clock::time_point begin) {
  return static_cast<uint64_t>(
      std::chrono::duration_cast<std::chrono::nanoseconds>(Clock::now() - begin).count());
}

// What all producers did in one phase.
struct TransactionCounts {
  ConcurrentHistogram whole;  // from the first record to the answer
  ConcurrentHistogram end;    // from the call of Commit or Abort
  std::atomic<uint64_t> ended = 0;
  FirstFailure failure;
};

// One producer, and the thread that it works on.
class TransactionLoop {
 public:
  TransactionLoop(const PerfTransactionsOptions& options, const std::string& topic,
                  std::string value, TransactionalProducer producer, uint32_t number)
      : options_(options),
        topic_(topic),
        value_(std::move(value)),
        producer_(std::move(producer)),
        next_partition_(number) {}

  void Run(Clock::time_point end, TransactionCounts& counts) {
    while (Clock::now() < end && !Interrupted() && counts.failure.Get().ok()) {
      const Clock::time_point begin = Clock::now();
      Status status = Send();
      const Clock::time_point ends = Clock::now();
      // Every hundred of them have their share of aborted ones.
      const bool aborts = done_++ % 100 < options_.abort_percent;
      if (status.ok()) status = aborts ? producer_.Abort(kPatience) : producer_.Commit(kPatience);
      if (!status.ok()) return counts.failure.Set(status);
      counts.end.Record(NanosSince(ends));
      counts.whole.Record(NanosSince(begin));
      ++counts.ended;
    }
  }

 private:
  Status Send() {
    Status status = producer_.Begin(kPatience);
    for (uint32_t i = 0; status.ok() && i < options_.records; ++i)
      status = producer_.Send(
          {.topic = topic_, .partition = next_partition_++ % options_.partitions, .value = value_});
    return status;
  }

  const PerfTransactionsOptions& options_;
  const std::string topic_;
  const std::string value_;
  TransactionalProducer producer_;
  uint32_t next_partition_;
  uint32_t done_ = 0;
};

Result<std::vector<std::unique_ptr<TransactionLoop>>> MakeLoops(
    const Client& client, const PerfTransactionsOptions& options, const std::string& topic) {
  Result<PerfPayload> payload = PerfPayload::Make(options.size, 0, "");
  if (!payload.ok()) return payload.status();
  std::vector<std::unique_ptr<TransactionLoop>> loops;
  for (uint32_t i = 0; i < options.producers; ++i) {
    TransactionOptions producer;
    // The brokers keep these ids after the run, until transactions.id_expiration has passed.
    producer.transactional_id = topic + "-" + std::to_string(i);
    Result<TransactionalProducer> made = TransactionalProducer::Create(client, producer);
    if (!made.ok()) return made.status();
    loops.push_back(std::make_unique<TransactionLoop>(
        options, topic, std::string(payload->NextValue()), std::move(*made), i));
  }
  return loops;
}

void DescribeTransactions(const PerfTransactionsOptions& options, nlohmann::ordered_json& out) {
  out["producers"] = options.producers;
  out["records_per_transaction"] = options.records;
  out["record_bytes"] = options.size;
  out["aborted_percent"] = options.abort_percent;
  out["warmup"] = ExactDuration(options.warmup);
}

Status MeasureTransactions(const GlobalOptions& global, const PerfTransactionsOptions& options,
                           std::vector<std::unique_ptr<TransactionLoop>>& loops,
                           PerfReport& report) {
  TransactionCounts warmup;
  RunLoops(loops, options.warmup, warmup);
  if (Status status = warmup.failure.Get(); !status.ok()) return status;
  CpuMeter cpu(options.broker.cpu, global.security, global.tokens);
  if (Status status = cpu.Start(); !status.ok()) return status;
  TransactionCounts counts;
  {
    const PerfProgress progress(global.quiet, "transactions", "txn", [&] {
      const uint64_t ended = counts.ended;
      return PerfSample{ended, ended * options.records * options.size, 0, counts.whole.Snapshot()};
    });
    report.seconds = RunLoops(loops, options.duration, counts);
  }
  if (Status status = counts.failure.Get(); !status.ok()) return status;
  report.records = counts.ended;
  report.bytes = report.records * options.records * options.size;
  report.latency = counts.whole.Snapshot();
  const Histogram ends = counts.end.Snapshot();
  report.settings["end_p50_us"] = ends.Percentile(50) / 1000;
  report.settings["end_p99_us"] = ends.Percentile(99) / 1000;
  return cpu.Finish(report);
}

CommandEnd PerfTransactions(const GlobalOptions& global, const Client& client,
                            const PerfTransactionsOptions& options) {
  Admin admin(client);
  PerfTopic topic(admin);
  if (Status status = topic.Prepare(options.topic, options.partitions); !status.ok()) return status;
  PerfReport report = BeginReport(global, "transactions", options.broker.directory);
  report.unit = "transactions";
  report.latency_meaning = "time for one transaction, from Begin to the reply to Commit or Abort";
  if (Status status = DescribeTarget(admin, global, topic.name(), report.settings); !status.ok())
    return status;
  PerfTransactionsOptions actual = options;
  actual.partitions = report.settings["partitions"].get<uint32_t>();
  DescribeTransactions(actual, report.settings);
  CatchInterrupts();
  auto loops = MakeLoops(client, actual, topic.name());
  if (!loops.ok()) return loops.status();
  if (Status status = MeasureTransactions(global, actual, *loops, report); !status.ok())
    return status;
  return FinishPerf(global, report);
}

}  // namespace

void AddPerfTransactions(CLI::App& perf, CommandContext& context) {
  auto options = std::make_shared<PerfTransactionsOptions>();
  CLI::App* command =
      AddCommand(perf, "transactions", "Rate and latency of transactions",
                 {"varve perf transactions --duration 30s",
                  "varve perf transactions --producers 100 --records 10 --abort 10 -o json"});
  AddValue(*command, "--topic", "NAME", options->topic,
           "Topic; default: a temporary topic that is deleted afterwards");
  AddNumber(*command, "-p,--partitions", options->partitions, "Partitions of the temporary topic")
      ->check(CLI::Range(1u, 10'000u));
  AddNumber(*command, "--producers", options->producers, "Number of transactional producers")
      ->check(CLI::Range(1u, 1'000u));
  AddNumber(*command, "--records", options->records,
            "Records in each transaction, spread over the partitions")
      ->check(CLI::Range(1u, 100'000u));
  AddNumber(*command, "--abort", options->abort_percent, "Percentage of transactions to abort")
      ->check(CLI::Range(0u, 100u));
  AddSize(*command, "--size", options->size, "Size of a record's value");
  AddDuration(*command, "--duration", options->duration, "Duration of the measurement");
  AddDuration(*command, "--warmup", options->warmup, "Warm-up time before the measurement");
  AddBrokerViewOptions(*command, options->broker);
  AddCommonOptions(*command, context.options, {"table", "json"});
  SetClientAction(*command, context, PerfTransactions, options);
}

}  // namespace varve::cli
