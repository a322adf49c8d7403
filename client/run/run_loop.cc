// Consumer::Run: the threads that move records from the consumer through a RunSchedule to handlers.
#include <algorithm>
#include <condition_variable>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <system_error>
#include <thread>
#include <utility>
#include <vector>

#include "client/consumer/consumer_core.h"
#include "client/core/status_mapping.h"
#include "client/producer/producer_core.h"
#include "client/producer/send_scope.h"
#include "client/run/consumer_loops.h"
#include "client/run/dead_letters.h"
#include "client/run/handler_failures.h"
#include "client/run/run_schedule.h"
#include "common/base/text.h"
#include "varve/consumer.h"
#include "varve/stop_scope.h"

namespace varve {
namespace client {
namespace {

constexpr int kMostRunHandlers = 10'000;
// A thread that both dispatches and handles returns to the consumer this often.
constexpr Nanos kInlineHandlingTime = 10 * kMillisecond;
constexpr Nanos kDeadLetterRetryPause = kSecond;
constexpr Nanos kOutageReportInterval = 60 * kSecond;

Status ValidateRun(const RunOptions& options, const ConsumerOptions& consumer) {
  if (options.concurrency < 1 || options.concurrency > kMostRunHandlers)
    return Error(Reason::INVALID_CONFIG, "concurrency: must be from 1 to ", kMostRunHandlers);
  if (options.window < static_cast<size_t>(options.concurrency))
    return Error(Reason::INVALID_CONFIG, "window: must be at least the concurrency");
  if (RestoreMax(options.stop_timeout).count() < 0)
    return Error(Reason::INVALID_CONFIG, "stop_timeout: must not be negative");
  if (!consumer.auto_commit)
    return Error(Reason::INVALID_CONFIG, "auto_commit: Run commits by itself, so this must be on");
  return RetryRule{options.retries, options.backoff}.Validate();
}

// The thread that calls Run is the dispatcher, and only it calls the consumer. Handlers take their
// jobs from the schedule themselves. No thread calls out of this class while it holds mutex_.
class RunLoop : public std::enable_shared_from_this<RunLoop> {
 public:
  using Handler = std::function<Status(const ReadRecord&)>;

  RunLoop(std::shared_ptr<ConsumerCore> consumer, const Handler& handler, const RunOptions& options)
      : consumer_(std::move(consumer)),
        client_(*consumer_->reader().client()),
        handler_(handler),
        options_(options),
        name_(StrCat("the consumer of group ", QuoteText(consumer_->options().group))),
        progress_timeout_(ToNanos(consumer_->options().progress_timeout)),
        stop_timeout_(ToNanos(RestoreMax(options.stop_timeout))),
        stop_token_(CurrentStopToken() != nullptr ? *CurrentStopToken() : std::stop_token()),
        schedule_({static_cast<size_t>(options.concurrency), options.window,
                   consumer_->options().reader.window_bytes,
                   std::min(stop_timeout_, progress_timeout_ / 2)}) {}

  Status Run();

 private:
  using Job = RunSchedule::Job;
  using Lock = std::unique_lock<std::mutex>;

  // --- The dispatcher
  void Dispatch();
  // Exchanges progress and records with the consumer. Returns whether records came.
  bool Exchange(Lock& lock, OutageReport& outage);
  // Whether a handler has run for the whole progress timeout.
  bool HasOverdueHandler(Lock& lock);
  Status StartWorkers(std::vector<std::thread>* workers);

  // --- Any thread, with mutex_ held
  void Work();
  // Returns false if no job may start.
  bool HandleNext(Lock& lock);
  void Attempt(Lock& lock, Job* job);
  void StoreDeadLetter(Lock& lock, Job* job);
  void OnSent(Job* job, const Status& status);
  void NoticeStop();
  void Fail(const Status& error);
  void AnnounceChange(MonoTime now);

  const std::shared_ptr<ConsumerCore> consumer_;
  ClientCore& client_;
  const Handler& handler_;
  const RunOptions options_;
  const std::string name_;
  const Nanos progress_timeout_;
  const Nanos stop_timeout_;
  const std::stop_token stop_token_;
  std::shared_ptr<ProducerCore> dead_letters_;

  std::mutex mutex_;
  std::condition_variable has_work_;
  RunSchedule schedule_;
  const std::unique_ptr<Random> random_ = SystemRandom();
  std::map<uint64_t, std::pair<MonoTime, const Job*>> attempts_;  // that run, the oldest first
  uint64_t attempt_count_ = 0;
  uint64_t oldest_at_last_progress_ = 0;
  MonoTime valid_until_;
  Status error_;
  bool stopping_ = false;
  bool ended_ = false;
  bool dispatcher_wants_space_ = false;
  bool overdue_reported_ = false;
  MonoTime next_outage_report_;
};

Status RunLoop::Run() {
  const StopScope uninterrupted({});
  const LoopControl::Thread member(consumer_->loop());
  if (!options_.dead_letter_topic.empty()) {
    // The schedule bounds what is pending, so this limit only has to fit the largest letter.
    const ProducerOptions producer{.buffer_bytes = size_t{256} << 20, .when_full = WhenFull::kFail};
    dead_letters_ =
        std::make_shared<ProducerCore>(consumer_->reader().client(), producer, ProducerHooks());
  }
  std::vector<std::thread> workers;
  Status result = StartWorkers(&workers);
  if (result.ok()) Dispatch();
  Lock lock(mutex_);
  ended_ = true;
  if (result.ok()) result = error_;
  const ConsumerCore::LoopUpdate last = schedule_.TakeUpdate(client_.Now());
  const size_t repeated = result.ok() ? schedule_.finished_ahead() : 0;
  lock.unlock();
  has_work_.notify_all();
  if (repeated > 0)
    client_.ReportProblem(
        StrCat(name_, " could not finish some records within stop_timeout, so ", repeated,
               " later ones will be handled again; lower the window or raise that timeout"));
  for (std::thread& worker : workers) worker.join();
  // What is still pending belongs to records that stay unfinished.
  if (dead_letters_ != nullptr) (void)dead_letters_->Close(std::chrono::milliseconds(0));
  consumer_->UpdateLoop(last);
  const Status closed = consumer_->EndLoop();
  if (result.ok()) result = closed;
  if (!result.ok()) client_.ReportProblem(StrCat(name_, " has ended: ", result.ToString()));
  return result;
}

Status RunLoop::StartWorkers(std::vector<std::thread>* workers) {
  try {
    for (int i = 0; options_.concurrency > 1 && i < options_.concurrency; ++i)
      workers->emplace_back(&RunLoop::Work, this);
  } catch (const std::system_error& error) {
    return NotRetryable(
        Error(Reason::OVERLOADED, "cannot start the threads of the handlers: ", error.what()));
  }
  return {};
}

void RunLoop::Dispatch() {
  OutageReport outage(client_, name_);
  Lock lock(mutex_);
  while (true) {
    NoticeStop();
    bool busy = !HasOverdueHandler(lock) && Exchange(lock, outage);
    const MonoTime now = client_.Now();
    // Work on partitions that may be another member's could not be committed.
    if (stopping_ && now >= valid_until_) schedule_.Stop(now);
    if (schedule_.Stopped(now)) return;
    if (options_.concurrency == 1) {
      while (client_.Now() - now < kInlineHandlingTime && HandleNext(lock)) busy = true;
    } else if (schedule_.MayHaveWork(now)) {
      has_work_.notify_one();
    }
    dispatcher_wants_space_ = schedule_.Wanted() == 0;
    if (busy) continue;
    // A retry that is due already waits for a handler, not for this thread.
    const MonoTime retry = schedule_.NextRetry().value_or(now);
    lock.unlock();
    consumer_->loop().Wait(retry > now ? retry : now + kLoopCheckInterval);
    lock.lock();
  }
}

bool RunLoop::HasOverdueHandler(Lock& lock) {
  if (attempts_.empty() || client_.Now() - attempts_.begin()->second.first < progress_timeout_) {
    overdue_reported_ = false;
    return false;
  }
  // The loop stays away from the consumer, so that it does not rejoin until the handler returns.
  valid_until_ = {};
  if (std::exchange(overdue_reported_, true)) return true;
  const std::string record = DescribeRecord(attempts_.begin()->second.second->View());
  lock.unlock();
  client_.ReportProblem(StrCat("the handler of ", record, " has exceeded the progress_timeout, so ",
                               name_, " takes no records until it returns"));
  lock.lock();
  return true;
}

bool RunLoop::Exchange(Lock& lock, OutageReport& outage) {
  const ConsumerCore::LoopUpdate update = schedule_.TakeUpdate(client_.Now());
  const size_t wanted = schedule_.Wanted();
  // The group removes a member whose oldest handler stays the same, however well the others do.
  const uint64_t oldest = attempts_.empty() ? 0 : attempts_.begin()->first;
  const bool progressed = std::exchange(oldest_at_last_progress_, oldest) != oldest || oldest == 0;
  lock.unlock();
  consumer_->UpdateLoop(update);
  ConsumerCore::LoopView view;
  const Result<Records> records = PollWithoutThrowing(*consumer_, wanted, progressed, &view);
  outage.Note(records.status());
  lock.lock();
  if (!Consumer::CanContinue(records.status())) Fail(records.status());
  valid_until_ = view.valid_until;
  const bool was_draining = schedule_.draining();
  schedule_.Reconcile(view.partitions, client_.Now());
  schedule_.ExpectMorePartitions(!view.settled);
  if (records.ok())
    for (const ReadRecord& record : *records) schedule_.Add(record);
  return (records.ok() && !records->empty()) || (schedule_.draining() && !was_draining) ||
         (wanted == 0 && schedule_.Wanted() > 0);
}

void RunLoop::Work() {
  const LoopControl::Thread member(consumer_->loop());
  Lock lock(mutex_);
  while (!ended_)
    if (!HandleNext(lock)) has_work_.wait(lock);
}

bool RunLoop::HandleNext(Lock& lock) {
  NoticeStop();
  const MonoTime now = client_.Now();
  Job* job = now < valid_until_ ? schedule_.Start(now) : nullptr;
  if (job == nullptr) return false;
  AnnounceChange(now);
  if (!job->final_error.ok()) {
    StoreDeadLetter(lock, job);
  } else {
    Attempt(lock, job);
  }
  AnnounceChange(now);
  return true;
}

void RunLoop::Attempt(Lock& lock, Job* job) {
  const auto attempt =
      attempts_.emplace_hint(attempts_.end(), ++attempt_count_, std::pair(client_.Now(), job));
  lock.unlock();
  const ReadRecord record = job->View();
  SendScope sends;
  const Status status = CallWithoutThrowing([&] { return handler_(OriginalRecord(record)); });
  lock.lock();
  attempts_.erase(attempt);
  if (status.ok()) {
    schedule_.Detach(job);
    lock.unlock();
    const bool pending = sends.Finish([weak = weak_from_this(), job](const Status& sent) {
      if (const std::shared_ptr<RunLoop> self = weak.lock()) self->OnSent(job, sent);
    });
    lock.lock();
    if (!pending) schedule_.Confirm(job);
    return;
  }
  // The next attempt sends its own records, so the failures of these concern nobody.
  sends.Finish([](const Status&) {});
  const std::optional<Nanos> pause = RetryRule{options_.retries, options_.backoff}.PauseAfter(
      ++job->failures, status, random_->Next());
  if (!pause) {
    job->final_error = status;
    return StoreDeadLetter(lock, job);
  }
  const std::string failure = StrCat(DescribeRecord(record), " has failed: ", status.ToString());
  schedule_.Retry(job, client_.Now() + *pause);
  const bool outage = schedule_.suspects_outage() && client_.Now() >= next_outage_report_;
  if (outage) next_outage_report_ = client_.Now() + kOutageReportInterval;
  lock.unlock();
  consumer_->loop().Wake();
  client_.Log(LogLevel::kWarning, failure);
  if (outage)
    client_.ReportProblem(
        StrCat("many records fail, so ", name_, " starts few new ones; ", failure));
  lock.lock();
}

void RunLoop::StoreDeadLetter(Lock& lock, Job* job) {
  const ReadRecord record = job->View();
  if (dead_letters_ == nullptr) {
    Fail(UnfinishedRecordError(record, job->final_error));
    return schedule_.Abandon(job);
  }
  schedule_.Detach(job);
  lock.unlock();
  const Result<OwnedRecord> letter = MakeDeadLetter(
      record, job->final_error, options_.dead_letter_topic, consumer_->options().group);
  const auto report = [weak = weak_from_this(), job](const DeliveryReport& sent) {
    if (const std::shared_ptr<RunLoop> self = weak.lock()) self->OnSent(job, sent.status);
  };
  const Status accepted = letter.ok() ? dead_letters_->Send(*letter, report) : letter.status();
  if (!accepted.ok()) OnSent(job, accepted);
  lock.lock();
}

// Takes mutex_. It gets the result of a dead letter, or else that of the handler's own records.
void RunLoop::OnSent(Job* job, const Status& status) {
  Lock lock(mutex_);
  if (ended_) return;
  const bool is_letter = !job->final_error.ok();
  std::string problem;
  if (status.ok()) {
    if (is_letter) {
      consumer_->letters().Note(job->View());
      problem = DescribeDeadLetter(job->View(), job->final_error, options_.dead_letter_topic);
    }
    schedule_.Confirm(job);
  } else if (is_letter && status.retryable()) {
    problem = StrCat("the dead letter of ", DescribeRecord(job->View()),
                     " is not stored yet: ", status.ToString());
    schedule_.Reattach(job);
    schedule_.Retry(job, client_.Now() + kDeadLetterRetryPause);
  } else {
    // Later records of its key may have run already, so a retry would break their order.
    StatusParts parts = status.parts();
    parts.message = StrCat(is_letter ? "its dead letter" : "a record that its handler has sent",
                           " was not stored: ", parts.message);
    Fail(UnfinishedRecordError(job->View(), Status(std::move(parts))));
    schedule_.Reattach(job);
    schedule_.Abandon(job);
  }
  AnnounceChange(client_.Now());
  if (options_.concurrency == 1 && is_letter) consumer_->loop().Wake();
  lock.unlock();
  if (!problem.empty()) client_.ReportProblem(problem);
}

void RunLoop::NoticeStop() {
  if (stopping_ || !(consumer_->loop().stop_requested() || stop_token_.stop_requested())) return;
  stopping_ = true;
  schedule_.Stop(client_.Now() + stop_timeout_);
}

void RunLoop::Fail(const Status& error) {
  if (error_.ok()) error_ = error;
  consumer_->loop().RequestStop();
  NoticeStop();
}

void RunLoop::AnnounceChange(MonoTime now) {
  if (options_.concurrency > 1 && schedule_.MayHaveWork(now)) has_work_.notify_one();
  if (schedule_.draining() || schedule_.WantsCommit(now) ||
      (dispatcher_wants_space_ && schedule_.Wanted() > 0))
    consumer_->loop().Wake();
}

}  // namespace
}  // namespace client

inline namespace v0 {

Status Consumer::RunLoop(const std::function<Status(const ReadRecord&)>& handler,
                         const RunOptions& options) {
  if (Status status = client::ValidateRun(options, core_->options()); !status.ok()) return status;
  if (Status status = client::BeginConsumerLoop(*core_, options.dead_letter_topic, false);
      !status.ok())
    return status;
  return std::make_shared<client::RunLoop>(core_, handler, options)->Run();
}

}  // namespace v0
}  // namespace varve
