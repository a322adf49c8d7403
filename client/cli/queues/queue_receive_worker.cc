// varve queue receive --exec: QueueConsumer::Run with a program as its handler.
#include <signal.h>
#include <unistd.h>

#include <algorithm>
#include <future>
#include <mutex>
#include <set>

#include "client/cli/core/interruptible.h"
#include "client/cli/core/outage_watch.h"
#include "client/cli/core/quantity.h"
#include "client/cli/core/terminal.h"
#include "client/cli/queues/job_process.h"
#include "client/cli/queues/queue_receive.h"
#include "common/base/strings.h"
#include "common/base/text.h"
#include "varve/queue.h"

namespace varve::cli {
namespace {

// Handles the jobs of one consumer, and stops it at the command's end. Thread-safe.
class QueueWorker {
 public:
  QueueWorker(const GlobalOptions& global, const QueueReceiveOptions& options, QueueClient queues,
              QueueConsumer& consumer)
      : global_(global), options_(options), queues_(std::move(queues)), consumer_(consumer) {}

  CommandEnd Run();

 private:
  using Clock = std::chrono::steady_clock;
  static constexpr std::chrono::milliseconds kTick{50};
  // A message that the queue counts as held may still be on its way to this worker.
  static constexpr std::chrono::seconds kDeliveryTime{1};

  Status Handle(const QueueDelivery& delivery);
  Status Record(const QueueDelivery& delivery, const Result<JobOutcome>& outcome);
  // A failure during a stop uses up no attempt of the message.
  Status StopAndReturnJob() {
    consumer_.Stop();
    return HandlerFailure("the worker is stopping");
  }
  // Whether no job runs, and the loop has decided how to settle each one that has failed.
  bool AreAllJudged();
  Result<bool> IsAtEnd();

  const GlobalOptions& global_;
  const QueueReceiveOptions& options_;
  QueueClient queues_;
  QueueConsumer& consumer_;
  std::optional<Clock::time_point> none_ready_since_;  // for the thread of Run

  std::mutex mutex_;
  uint64_t started_ = 0;
  uint64_t succeeded_ = 0;
  uint64_t failed_ = 0;
  bool cut_short_ = false;  // A job has failed because the command was ending.
  Clock::time_point last_job_ = Clock::now();
  std::set<uint64_t> undone_;  // messages whose last run has failed; empty with --follow
  std::string last_failure_;
  Status error_;
};

Status QueueWorker::Handle(const QueueDelivery& delivery) {
  std::unique_lock lock(mutex_);
  if (started_ == options_.wanted()) {
    // The stop must wait for the other jobs, because it would excuse their failures.
    lock.unlock();
    while (!Interrupted() && !AreAllJudged()) AwaitInterrupt(kTick);
    return StopAndReturnJob();
  }
  if (Interrupted() || !error_.ok()) return StopAndReturnJob();
  ++started_;
  lock.unlock();
  return Record(delivery, RunJobProcess(options_.command, options_.name, delivery));
}

Status QueueWorker::Record(const QueueDelivery& delivery, const Result<JobOutcome>& outcome) {
  const std::lock_guard lock(mutex_);
  last_job_ = Clock::now();
  if (outcome.ok() && outcome->kind == JobOutcome::Kind::kDone) {
    ++succeeded_;
    undone_.erase(delivery.number);
    return Status();
  }
  ++failed_;
  if (!outcome.ok()) {
    if (error_.ok()) error_ = outcome.status();
    return StopAndReturnJob();
  }
  const bool rejected = outcome->kind == JobOutcome::Kind::kRejected;
  // Ctrl-C reaches the program too, and a program whose output has no reader cannot succeed.
  if (!rejected && (Interrupted() || OutputClosed())) {
    cut_short_ = true;
    return StopAndReturnJob();
  }
  if (!options_.follow) undone_.insert(delivery.number);
  last_failure_ = outcome->cause;
  if (!ShowsWorkerLog(global_, options_))
    WriteErrLine(StrCat("warning: ", outcome->cause, " at attempt ", delivery.attempt,
                        "; the message is ", rejected ? "rejected" : "released"));
  return rejected ? PermanentFailure(outcome->cause) : HandlerFailure(outcome->cause);
}

bool QueueWorker::AreAllJudged() {
  const std::lock_guard lock(mutex_);
  return started_ == succeeded_ + failed_ && consumer_.stats().failures >= failed_;
}

Result<bool> QueueWorker::IsAtEnd() {
  if (options_.follow) return false;
  std::unique_lock lock(mutex_);
  const uint64_t started = started_;
  const Clock::time_point last_job = last_job_;
  lock.unlock();
  if (!AreAllJudged()) return false;
  if (started == options_.wanted()) return true;
  if (Clock::now() - last_job < std::max<Clock::duration>(options_.wait, kTick)) return false;
  const Result<QueueDescription> queue = queues_.Describe(options_.name);
  if (!queue.ok()) return queue.status();
  const QueueStatistics& counts = queue->statistics;
  lock.lock();
  if (counts.ready > 0 || started_ != started) {
    none_ready_since_.reset();
    return false;
  }
  none_ready_since_ = std::max(none_ready_since_.value_or(Clock::now()), last_job_);
  return counts.unacknowledged == 0 || Clock::now() - *none_ready_since_ >= kDeliveryTime;
}

CommandEnd QueueWorker::Run() {
  std::future<Status> loop = std::async(std::launch::async, [this] {
    return consumer_.Run([this](const QueueDelivery& delivery) { return Handle(delivery); },
                         {.concurrency = static_cast<int>(options_.concurrency)});
  });
  Result<bool> at_end = false;
  while (at_end.ok() && !*at_end && !Interrupted() && !OutputClosed() &&
         loop.wait_for(kTick) != std::future_status::ready)
    at_end = IsAtEnd();
  consumer_.Stop();
  const Status ended = loop.get();
  if (Interrupted() || IsTerminal(STDERR_FILENO))
    Note(global_, StrCat("ran ", CountText(started_, "job"), ", of which ", failed_, " failed"));
  const Status undone = undone_.empty()
                            ? Status()
                            : RefusalError("HANDLER_FAILED",
                                           StrCat(CountText(undone_.size(), "job"),
                                                  " failed; the last cause: ", last_failure_),
                                           "See what is left with 'varve queue describe'.");
  for (const Status& status : {error_, ended, at_end.status(), undone})
    if (!status.ok()) return {succeeded_ > 0 ? kExitPartial : ExitCodeOf(status), status};
  if (*at_end && started_ == 0)
    Note(global_, "queue " + QuoteText(options_.name) + " has no ready message");
  return EndOfOutput(options_.follow ||
                     (!cut_short_ && (*at_end || started_ == options_.wanted())));
}

// The command's end would delete such a queue with the messages that are left.
Status RefuseAutoDelete(const GlobalOptions& global, const Client& client, QueueClient& queues,
                        const QueueReceiveOptions& options) {
  const auto describe = [&] { return queues.Describe(options.name); };
  const Result<QueueDescription> queue =
      options.follow ? OutageWatch(global, client).Outlast(describe) : describe();
  if (!queue.ok() || !queue->auto_delete) return queue.status();
  return UsageError("queue " + QuoteText(options.name) + " is deleted when its last consumer ends",
                    "Leave out --exec, or create the queue with --expires instead.");
}

}  // namespace

CommandEnd RunQueueJobs(const GlobalOptions& global, const Client& client,
                        const QueueReceiveOptions& options) {
  if (options.prefetch && *options.prefetch < options.concurrency)
    return UsageError("--prefetch is below --concurrency", "Raise it, or leave it out.");
  QueueClient queues(client, global.virtual_host);
  const Status checked = RefuseAutoDelete(global, client, queues, options);
  if (Interrupted() || OutputClosed()) return EndOfOutput(options.follow);
  if (!checked.ok()) return checked;
  signal(SIGCHLD, SIG_DFL);  // If our parent has ignored it, the exit codes would be lost.
  Result<QueueConsumer> consumer = Interruptibly([&] {
    return QueueConsumer::Create(client,
                                 {.queue = options.name,
                                  .prefetch = options.prefetch.value_or(options.concurrency),
                                  .virtual_host = global.virtual_host});
  });
  if (Interrupted()) return EndOfOutput(options.follow);
  if (!consumer.ok()) return consumer.status();
  return QueueWorker(global, options, queues, *consumer).Run();
}

}  // namespace varve::cli
