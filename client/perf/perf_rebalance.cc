// varve perf rebalance
#include <atomic>
#include <cerrno>
#include <chrono>
#include <functional>
#include <initializer_list>
#include <memory>
#include <optional>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "client/cli/core/cli_error.h"
#include "client/cli/core/quantity.h"
#include "client/cli/core/terminal.h"
#include "client/perf/perf_commands.h"
#include "client/perf/perf_load.h"
#include "client/perf/perf_progress.h"
#include "client/perf/perf_rebalance_watch.h"
#include "client/perf/perf_topic.h"
#include "varve/consumer.h"
#include "varve/producer.h"

namespace varve::cli {
namespace {

using Clock = std::chrono::steady_clock;
constexpr std::chrono::seconds kSettlePatience{60};
constexpr std::chrono::seconds kFarewellTime{5};
// Records that are due within this time are sent together: on a small machine a wake-up for each
// would take what the members need.
constexpr std::chrono::milliseconds kLoadTick{10};
// The members share a connection, which carries 1,000 calls at a time: two of each member last, and
// now and then it commits.
constexpr uint32_t kMostMembers = 300;
// Which of the first members leaves, and which falls silent.
constexpr uint32_t kLeavingMember = 0;
constexpr uint32_t kSilentMember = 1;

struct PerfRebalanceOptions {
  uint32_t partitions = 1'000;
  uint32_t members = 100;
  double rate = 5'000;
  uint64_t size = 100;
  std::chrono::nanoseconds period = std::chrono::seconds(5);
  std::chrono::nanoseconds session_timeout = std::chrono::seconds(5);
  BrokerViewOptions broker;
};

// Sends records to all partitions in turn, at a steady pace, from a thread of its own.
class SteadyLoad {
 public:
  // `failure` outlives it.
  SteadyLoad(const PerfRebalanceOptions& options, std::string topic, Producer producer,
             FirstFailure& failure)
      : options_(options),
        topic_(std::move(topic)),
        value_(options.size, 'x'),
        failure_(failure),
        producer_(std::move(producer)),
        thread_([this] { Run(); }) {}
  ~SteadyLoad() {
    stop_ = true;
    thread_.join();
    (void)producer_.Close(kFarewellTime);
  }
  SteadyLoad(const SteadyLoad&) = delete;
  SteadyLoad& operator=(const SteadyLoad&) = delete;

 private:
  void Run() {
    const Clock::time_point begin = Clock::now();
    const OpenLoop schedule(options_.rate, 0);
    uint64_t sent = 0;
    for (Clock::time_point tick = begin; !stop_; tick += kLoadTick) {
      std::this_thread::sleep_until(tick);
      const int64_t elapsed = std::chrono::nanoseconds(Clock::now() - begin).count();
      for (; !stop_ && schedule.DueAt(sent) <= elapsed; ++sent)
        if (!SendTo(static_cast<uint32_t>(sent % options_.partitions))) return;
    }
  }
  bool SendTo(uint32_t partition) {
    const Status status = producer_.Send({.topic = topic_, .partition = partition, .value = value_},
                                         [failure = &failure_](const DeliveryReport& report) {
                                           if (!report.status.ok()) failure->Set(report.status);
                                         });
    if (!status.ok()) failure_.Set(status);
    return status.ok();
  }

  const PerfRebalanceOptions& options_;
  const std::string topic_;
  const std::string value_;
  FirstFailure& failure_;
  Producer producer_;
  std::atomic<bool> stop_ = false;
  std::thread thread_;
};

// A group whose members all live here: the client's one thread serves them with callbacks, since a
// hundred that wait for themselves would measure the scheduler.
class RebalanceRun {
 public:
  RebalanceRun(const GlobalOptions& global, const PerfRebalanceOptions& options, Client client,
               std::string topic)
      : global_(global), options_(options), client_(std::move(client)), topic_(std::move(topic)) {}
  // All at once: a broker that does not answer is waited for once, and not by each in turn.
  ~RebalanceRun() {
    load_.reset();
    std::vector<std::thread> threads;
    threads.reserve(members_.size());
    for (Consumer& member : members_)
      threads.emplace_back([&member] { (void)member.Close(kFarewellTime); });
    for (std::thread& thread : threads) thread.join();
  }
  RebalanceRun(const RebalanceRun&) = delete;
  RebalanceRun& operator=(const RebalanceRun&) = delete;

  // Until every member reads its share.
  Status Start(Producer producer);
  // The calm, then each change in its turn; an interrupt ends it with what was measured by then.
  Status Measure(PerfReport& report);

 private:
  using Change = std::function<Status()>;

  [[nodiscard]] std::unique_ptr<PerfProgress> Tell(const std::string& what) const;
  Status Join();
  Status Close(uint32_t member);
  // Until `end`, and until the group has settled, or an interrupt.
  Status Await(Clock::time_point end) const;
  // One period, which begins with the change; `mover` is the member that comes or goes.
  Status Observe(const std::string& name, std::optional<uint32_t> mover, PerfReport& report,
                 const Change& change);

  const GlobalOptions& global_;
  const PerfRebalanceOptions& options_;
  const Client client_;
  const std::string topic_;
  // Shared with callbacks, which may still run when a member was not closed in time.
  const std::shared_ptr<RebalanceWatch> watch_ =
      std::make_shared<RebalanceWatch>(options_.partitions);
  const std::shared_ptr<FirstFailure> failure_ = std::make_shared<FirstFailure>();
  std::vector<Consumer> members_;
  uint32_t present_ = 0;  // members that have not gone
  uint64_t needless_ = 0;
  std::optional<SteadyLoad> load_;
};

std::unique_ptr<PerfProgress> RebalanceRun::Tell(const std::string& what) const {
  return std::make_unique<PerfProgress>(global_.quiet, "rebalance, " + what, "rec", [this] {
    const uint64_t records = watch_->records();
    return PerfSample{.records = records, .bytes = records * options_.size};
  });
}

Status RebalanceRun::Join() {
  const auto member = static_cast<uint32_t>(members_.size());
  ConsumerOptions consumer;
  consumer.group = topic_;
  consumer.topics = {topic_};
  consumer.auto_commit = true;
  if (member == kSilentMember) {
    // Static members do not leave when they close: the group has to find out, as when one dies.
    consumer.member = "unresponsive";
    consumer.session_timeout =
        std::chrono::duration_cast<std::chrono::milliseconds>(options_.session_timeout);
  }
  consumer.listener.assigned = [watch = watch_, member](const auto& partitions) {
    watch->Assigned(member, partitions, Clock::now());
  };
  consumer.listener.revoked = [watch = watch_, member](const auto& partitions) {
    watch->Taken(member, partitions, Clock::now());
  };
  consumer.listener.lost = consumer.listener.revoked;
  Result<Consumer> made = Consumer::Create(client_, std::move(consumer));
  if (!made.ok()) return made.status();
  made->SetCallback([watch = watch_, failure = failure_, member](const Result<Records>& records) {
    if (!records.ok()) {
      if (!records.status().retryable()) failure->Set(records.status());
      return;
    }
    const Clock::time_point now = Clock::now();
    for (const ReadRecord& record : *records) watch->Delivered(member, record.partition, now);
  });
  members_.push_back(std::move(*made));
  ++present_;
  return Status();
}

Status RebalanceRun::Close(uint32_t member) {
  watch_->Gone(member, Clock::now());
  --present_;
  return members_[member].Close(kFarewellTime);
}

Status RebalanceRun::Await(Clock::time_point end) const {
  while (!Interrupted()) {
    if (Status status = failure_->Get(); !status.ok()) return status;
    const Clock::time_point now = Clock::now();
    if (now >= end && watch_->Settled(present_, now)) return Status();
    if (now >= end + kSettlePatience + options_.session_timeout)
      return LocalError("the group did not become stable", ETIMEDOUT,
                        "Give a lower --rate, or look at 'varve group describe' meanwhile.");
    std::this_thread::sleep_for(std::chrono::milliseconds(20));
  }
  return Status();
}

Status RebalanceRun::Start(Producer producer) {
  const auto progress = Tell("start");
  load_.emplace(options_, topic_, std::move(producer), *failure_);
  while (present_ < options_.members)
    if (Status status = Join(); !status.ok()) return status;
  return Await(Clock::now());
}

Status RebalanceRun::Observe(const std::string& name, std::optional<uint32_t> mover,
                             PerfReport& report, const Change& change) {
  if (Interrupted()) return Status();
  const auto progress = Tell(name);
  const Clock::time_point begin = Clock::now();
  const uint64_t before = watch_->records();
  watch_->Begin();
  if (Status status = change(); !status.ok()) return status;
  if (Status status = Await(begin + options_.period); !status.ok()) return status;
  if (Interrupted()) return Status();
  const Clock::time_point end = Clock::now();
  const RebalanceFigures figures = watch_->End(mover, end);
  report.seconds += std::chrono::duration<double>(end - begin).count();
  report.records += watch_->records() - before;
  needless_ += figures.needless;
  report.latencies.emplace_back(mover ? name + "_staying" : name, figures.staying);
  if (!mover) return Status();
  report.latencies.emplace_back(name + "_moved", figures.moved);
  report.latencies.emplace_back(name + "_handover", figures.handover);
  return Status();
}

Status RebalanceRun::Measure(PerfReport& report) {
  const uint32_t newcomer = options_.members;
  Status status = Observe("calm", std::nullopt, report, [] { return Status(); });
  if (status.ok()) status = Observe("join", newcomer, report, [this] { return Join(); });
  for (const auto& [name, member] :
       {std::pair("leave", kLeavingMember), std::pair("silence", kSilentMember)})
    if (status.ok())
      status = Observe(name, member, report, [this, member = member] { return Close(member); });
  report.bytes = report.records * options_.size;
  report.settings["needless_revocations"] = needless_;
  if (!report.latencies.empty())
    report.latency_meaning =
        "each partition's longest time without a record in the period; handover: from its "
        "revocation to the first record at the next member";
  return status;
}

void DescribeRebalance(const PerfRebalanceOptions& options, nlohmann::ordered_json& settings) {
  settings["members"] = options.members;
  settings["rate"] = options.rate;
  settings["record_bytes"] = options.size;
  settings["period"] = ExactDuration(options.period);
  settings["session_timeout_of_the_silent"] = ExactDuration(options.session_timeout);
}

// The members and the load are gone when it returns.
Status MeasureRebalance(const GlobalOptions& global, const PerfRebalanceOptions& options,
                        const Client& client, const std::string& topic, PerfReport& report) {
  // With connections and a thread of its own, as programs that produce have.
  const Result<Client> other = Connect(global);
  if (!other.ok()) return other.status();
  // When its memory is full, the broker does not keep up, and gaps say nothing of the group.
  Result<Producer> producer =
      Producer::Create(*other, {.linger = {}, .when_full = WhenFull::kFail});
  if (!producer.ok()) return producer.status();
  RebalanceRun run(global, options, client, topic);
  if (Status status = run.Start(std::move(*producer)); !status.ok()) return status;
  CpuMeter cpu(options.broker.cpu, global.security, global.tokens);
  if (Status status = cpu.Start(); !status.ok()) return status;
  if (Status status = run.Measure(report); !status.ok()) return status;
  return cpu.Finish(report);
}

CommandEnd PerfRebalance(const GlobalOptions& global, const PerfRebalanceOptions& options) {
  if (options.partitions <= options.members)
    return UsageError("every member needs a partition, and so does the one that joins",
                      "Give more --partitions than --members.");
  const Result<Client> client = Connect(global);
  if (!client.ok()) return client.status();
  Admin admin(*client);
  PerfTopic topic(admin);
  if (Status status = topic.Prepare("", options.partitions); !status.ok()) return status;
  PerfReport report = BeginReport(global, "rebalance", options.broker.directory);
  if (Status status = DescribeTarget(admin, global, topic.name(), report.settings); !status.ok())
    return status;
  DescribeRebalance(options, report.settings);
  CatchInterrupts();
  const Status measured = MeasureRebalance(global, options, *client, topic.name(), report);
  if (const Status status = admin.DeleteGroup(topic.name());
      !status.ok() && !HasReason(status, Reason::UNKNOWN_GROUP))
    WriteErr("warning: the group " + topic.name() + " could not be deleted: " + status.ToString() +
             "\n");
  if (!measured.ok()) return measured;
  return FinishPerf(global, report);
}

}  // namespace

void AddPerfRebalance(CLI::App& perf, CommandContext& context) {
  auto options = std::make_shared<PerfRebalanceOptions>();
  CLI::App* command = AddCommand(
      perf, "rebalance", "Measure how long partitions stall when members join and leave a group",
      {"varve perf rebalance", "varve perf rebalance --members 10 --partitions 100 -o json"});
  AddNumber(*command, "-p,--partitions", options->partitions, "Partitions of the temporary topic")
      ->check(CLI::Range(1u, 10'000u));
  AddNumber(*command, "--members", options->members, "Members of the group before one more joins")
      ->check(CLI::Range(2u, kMostMembers));
  AddNumber(
      *command, "--rate", options->rate,
      "Records per second, spread over all partitions; sets the resolution of the measurement")
      ->check(CLI::PositiveNumber);
  AddSize(*command, "--size", options->size, "Size of a record's value");
  AddDuration(*command, "--period", options->period,
              "Length of the initial steady period, and minimum length of each change");
  AddDuration(*command, "--session-timeout", options->session_timeout,
              "How long the group waits for the unresponsive member");
  AddBrokerViewOptions(*command, options->broker);
  AddCommonOptions(*command, context.options, {"table", "json"});
  SetAction(*command, context, PerfRebalance, options);
}

}  // namespace varve::cli
