// varve perf produce
#include <sys/prctl.h>
#include <time.h>
#include <unistd.h>

#include <atomic>
#include <cstdio>
#include <memory>
#include <thread>
#include <vector>

#include "client/cli/core/quantity.h"
#include "client/cli/core/terminal.h"
#include "client/perf/perf_commands.h"
#include "client/perf/perf_load.h"
#include "client/perf/perf_progress.h"
#include "client/perf/perf_topic.h"
#include "varve/producer.h"

namespace varve::cli {
namespace {

struct PerfProduceOptions {
  std::string topic;
  uint32_t partitions = 8;
  uint64_t size = 1024;
  PerfLimits limits;
  double rate = 0;
  uint64_t batch_bytes = 128 * 1024;
  uint64_t batch_max_bytes = 1024 * 1024;
  uint64_t buffer_bytes = 32 * 1024 * 1024;
  std::chrono::nanoseconds linger = std::chrono::milliseconds(2);
  std::chrono::nanoseconds warmup = std::chrono::seconds(1);
  Compression compression = Compression::kNone;
  int max_in_flight = 5;
  bool no_idempotence = false;
  uint32_t keys = 0;
  uint32_t producers_before = 0;
  std::string payload;
  BrokerViewOptions broker;
};

constexpr std::chrono::milliseconds kDeliveryTimeout{120'000};

int64_t NowNs() {
  timespec now{};
  clock_gettime(CLOCK_MONOTONIC, &now);
  return int64_t{now.tv_sec} * 1'000'000'000 + now.tv_nsec;
}

void SleepUntil(int64_t at_ns) {
  const timespec at{.tv_sec = at_ns / 1'000'000'000, .tv_nsec = at_ns % 1'000'000'000};
  clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &at, nullptr);
}

// What became of the records of one phase. Reports come on the client's thread.
struct PhaseCounts {
  ConcurrentHistogram latency;
  std::atomic<uint64_t> delivered = 0;
  std::atomic<uint64_t> failed = 0;
  std::atomic<int64_t> last_delivery_ns = 0;
  uint64_t record_bytes = 0;
  FirstFailure failure;

  void Fail(const Status& status) {
    ++failed;
    failure.Set(status);
  }
  void Report(const DeliveryReport& report, int64_t intended_ns) {
    if (!report.status.ok()) return Fail(report.status);
    const int64_t now = NowNs();
    latency.Record(static_cast<uint64_t>(std::max<int64_t>(0, now - intended_ns)));
    last_delivery_ns.store(now, std::memory_order_relaxed);
    delivered.fetch_add(1, std::memory_order_relaxed);
  }
  PerfSample Sample() {
    const uint64_t records = delivered.load(std::memory_order_relaxed);
    return {records, records * record_bytes, failed.load(std::memory_order_relaxed),
            latency.Snapshot()};
  }
};

class ProduceRun {
 public:
  ProduceRun(const PerfProduceOptions& options, std::string topic, PerfPayload& payload,
             Producer& producer)
      : options_(options), topic_(std::move(topic)), payload_(payload), producer_(producer) {}

  // Sends until a limit, an interrupt or a failure; then waits for every report. The next phase
  // starts with nothing under way, so that each one's figures are its own.
  Status Run(const PerfLimits& limits, PhaseCounts& counts) {
    begin_ns_ = NowNs();
    const int64_t end_ns =
        limits.duration.count() > 0 ? begin_ns_ + limits.duration.count() : INT64_MAX;
    const OpenLoop schedule(options_.rate, begin_ns_);
    for (uint64_t i = 0; limits.records == 0 || i < limits.records; ++i) {
      int64_t intended = NowNs();
      if (schedule.scheduled()) {
        const int64_t due = schedule.DueAt(i);
        if (due >= end_ns) break;
        if (due > intended) SleepUntil(due);
        intended = due;
      }
      // Behind its schedule it sends late rather than less: what was due is sent.
      if (intended >= end_ns || Interrupted() || counts.failed > 0) break;
      if (!SendOne(intended, counts)) break;
    }
    return producer_.Flush(kDeliveryTimeout);
  }
  [[nodiscard]] double SecondsOf(const PhaseCounts& counts) const {
    return static_cast<double>(std::max<int64_t>(0, counts.last_delivery_ns - begin_ns_)) / 1e9;
  }

 private:
  bool SendOne(int64_t intended_ns, PhaseCounts& counts) {
    const std::string_view value = payload_.NextValue();
    std::optional<std::string_view> key;
    if (payload_.keyed()) key = payload_.NextKey();
    // Two words: std::function holds them without allocating.
    const Status status =
        producer_.Send({.topic = topic_, .key = key, .value = value},
                       [counts = &counts, intended_ns](const DeliveryReport& report) {
                         counts->Report(report, intended_ns);
                       });
    if (!status.ok()) counts.Fail(status);
    return status.ok();
  }

  const PerfProduceOptions& options_;
  const std::string topic_;
  PerfPayload& payload_;
  Producer& producer_;
  int64_t begin_ns_ = 0;
};

void DescribeLoad(const PerfProduceOptions& options, nlohmann::ordered_json& settings) {
  settings["record_bytes"] = options.size;
  settings["payload"] = options.payload.empty() ? "random bytes" : "bytes of " + options.payload;
  settings["keys"] = options.keys;
  settings["producers_before"] = options.producers_before;
  settings["rate"] = options.rate;
  settings["batch_bytes"] = options.batch_bytes;
  settings["batch_max_bytes"] = std::max(options.batch_max_bytes, options.batch_bytes);
  settings["buffer_bytes"] = options.buffer_bytes;
  settings["linger"] = ExactDuration(options.linger);
  settings["idempotent"] = !options.no_idempotence;
  settings["max_in_flight"] = options.no_idempotence ? 1 : options.max_in_flight;
  settings["compression"] = std::string(CompressionName(options.compression));
  settings["warmup"] = ExactDuration(options.warmup);
}

void AddBatchFigures(const ProducerStats& before, const ProducerStats& after,
                     nlohmann::ordered_json& settings) {
  const uint64_t batches = after.batches_sent - before.batches_sent;
  const uint64_t bytes = after.batch_bytes_sent - before.batch_bytes_sent;
  settings["batches"] = batches;
  settings["mean_batch_bytes"] = batches == 0 ? 0 : bytes / batches;
  settings["batches_resent"] = after.batches_resent - before.batches_resent;
  settings["possible_duplicates"] = after.possible_duplicates - before.possible_duplicates;
}

Result<Producer> CreateProducer(const Client& client, const PerfProduceOptions& options) {
  ProducerOptions producer;
  producer.batch_bytes = options.batch_bytes;
  producer.batch_max_bytes = std::max(options.batch_max_bytes, options.batch_bytes);
  producer.buffer_bytes = options.buffer_bytes;
  producer.linger = std::chrono::duration_cast<std::chrono::microseconds>(options.linger);
  producer.compression = options.compression;
  producer.idempotent = !options.no_idempotence;
  producer.max_in_flight = options.max_in_flight;
  producer.delivery_timeout = kDeliveryTimeout;
  return Producer::Create(client, producer);
}

// So many producers send a record each, and are gone; the partitions remember them.
Status SendFromOthers(const Client& client, const PerfProduceOptions& options,
                      const std::string& topic) {
  std::atomic<uint32_t> next = 0;
  PhaseCounts counts;
  std::vector<std::thread> threads;
  threads.reserve(16);
  for (int i = 0; i < 16; ++i) {
    threads.emplace_back([&] {
      while (next.fetch_add(1) < options.producers_before && counts.failed == 0 && !Interrupted()) {
        Result<Producer> producer = Producer::Create(client, ProducerOptions{.linger = {}});
        if (!producer.ok()) return counts.Fail(producer.status());
        const Status sent = producer->Send({.topic = topic, .value = "x"}, {});
        const Status flushed = producer->Flush(kDeliveryTimeout);
        if (!sent.ok() || !flushed.ok()) return counts.Fail(sent.ok() ? flushed : sent);
      }
    });
  }
  for (std::thread& thread : threads) thread.join();
  return counts.failure.Get();
}

Status Measure(const GlobalOptions& global, const PerfProduceOptions& options, ProduceRun& run,
               Producer& producer, PhaseCounts& counts, PerfReport& report) {
  counts.record_bytes = options.size;
  if (options.warmup.count() > 0) {
    PhaseCounts warmup;
    if (Status status = run.Run({.duration = options.warmup}, warmup); !status.ok()) return status;
    if (warmup.failed > 0) return warmup.failure.Get();
  }
  const ProducerStats before = producer.stats();
  CpuMeter cpu(options.broker.cpu, global.security, global.tokens);
  if (Status status = cpu.Start(); !status.ok()) return status;
  {
    const PerfProgress progress(global.quiet, "produce", "rec", [&] { return counts.Sample(); });
    if (Status status = run.Run(options.limits.OrDefault(), counts); !status.ok()) return status;
  }
  if (Status status = cpu.Finish(report); !status.ok()) return status;
  AddBatchFigures(before, producer.stats(), report.settings);
  return Status();
}

CommandEnd PerfProduce(const GlobalOptions& global, const PerfProduceOptions& options) {
  Result<PerfPayload> payload = PerfPayload::Make(options.size, options.keys, options.payload);
  if (!payload.ok()) return payload.status();
  const Result<Client> client = Connect(global);
  if (!client.ok()) return client.status();
  Result<Producer> producer = CreateProducer(*client, options);
  if (!producer.ok()) return producer.status();
  Admin admin(*client);
  PerfTopic topic(admin);
  if (Status status = topic.Prepare(options.topic, options.partitions); !status.ok()) return status;
  CatchInterrupts();
  prctl(PR_SET_TIMERSLACK, 1UL);  // sleeps of the open loop end when they should

  PerfReport report = BeginReport(global, "produce", options.broker.directory);
  if (Status status = DescribeTarget(admin, global, topic.name(), report.settings); !status.ok())
    return status;
  DescribeLoad(options, report.settings);
  if (Status status = SendFromOthers(*client, options, topic.name()); !status.ok()) return status;
  ProduceRun run(options, topic.name(), *payload, *producer);
  // Outlives the producer's reports, also when the measurement fails half-way.
  auto counts = std::make_unique<PhaseCounts>();
  const Status measured = Measure(global, options, run, *producer, *counts, report);
  (void)producer->Close(std::chrono::seconds(5));
  if (!measured.ok()) return measured;
  report.seconds = run.SecondsOf(*counts);
  report.records = counts->delivered;
  report.bytes = report.records * options.size;
  report.failed = counts->failed;
  report.latency = counts->latency.Snapshot();
  report.latency_meaning =
      options.rate > 0
          ? "from the time a record was due (open loop) to its delivery report"
          : "from the call of Send to the delivery report, waiting for memory included";
  CommandEnd end = FinishPerf(global, report);
  if (!end.error.ok() || report.failed == 0) return end;
  return report.records > 0 ? CommandEnd(kExitPartial, counts->failure.Get())
                            : CommandEnd(counts->failure.Get());
}

void AddLoadOptions(CLI::App& command, PerfProduceOptions& options) {
  AddValue(command, "--topic", "NAME", options.topic,
           "Topic; default: a temporary topic that is deleted afterwards");
  AddNumber(command, "-p,--partitions", options.partitions, "Partitions of the temporary topic");
  AddPerfLimits(command, options.limits, "records");
  AddSize(command, "--size", options.size, "Size of a record's value");
  AddValue(command, "--rate", "N", options.rate,
           "Records per second, regardless of replies (open loop); default: as fast as possible")
      ->check(CLI::PositiveNumber);
  AddNumber(command, "--keys", options.keys,
            "Number of distinct keys; 0 sends records without a key");
  AddValue(command, "--payload", "FILE", options.payload,
           "Take values from this file; default: random bytes");
  AddNumber(command, "--producers-before", options.producers_before,
            "Other producers that send a record each before the measurement");
  AddDuration(command, "--warmup", options.warmup, "Warm-up time before the measurement");
}

}  // namespace

void AddPerfProduce(CLI::App& perf, CommandContext& context) {
  auto options = std::make_shared<PerfProduceOptions>();
  CLI::App* command =
      AddCommand(perf, "produce", "Throughput and latency of producing",
                 {"varve perf produce --size 1KiB --duration 30s --partitions 8",
                  "varve perf produce --rate 5000 --duration 1m --linger 1ms -o json"});
  AddLoadOptions(*command, *options);
  AddSize(*command, "--batch-bytes", options->batch_bytes, "Size at which a batch is sent at once");
  AddSize(*command, "--batch-max-bytes", options->batch_max_bytes,
          "Size to which a batch may grow while the in-flight limit is reached");
  AddNumber(*command, "--max-in-flight", options->max_in_flight,
            "Maximum batches in flight for each partition")
      ->check(CLI::Range(1, 5));
  command->add_flag(
      "--no-idempotence", options->no_idempotence,
      "Disable idempotence: one batch in flight for each partition, and duplicates are possible");
  AddSize(*command, "--buffer-bytes", options->buffer_bytes,
          "Memory for pending records; without --rate it determines the latency");
  AddDuration(*command, "--linger", options->linger, "How long a batch waits for more records");
  AddCompression(*command, options->compression);
  AddBrokerViewOptions(*command, options->broker);
  AddCommonOptions(*command, context.options, {"table", "json"});
  SetAction(*command, context, PerfProduce, options);
}

}  // namespace varve::cli
