// Consumer::Run: the threads that move records from the consumer through a RunSchedule to handlers.
#include <algorithm>
#include <condition_variable>
#include <functional>
#include <list>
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
#include "client/run/letter_turns.h"
#include "client/run/run_schedule.h"
#include "client/run/run_stop_timer.h"
#include "client/run/run_verdicts.h"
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
constexpr std::chrono::minutes kLongestBatchWait{60};

Status ValidateRun(const RunOptions& options, const RunBatchOptions& batches) {
  if (options.concurrency < 1 || options.concurrency > kMostRunHandlers)
    return Error(Reason::INVALID_CONFIG, "concurrency: must be from 1 to ", kMostRunHandlers);
  if (options.window < static_cast<size_t>(options.concurrency))
    return Error(Reason::INVALID_CONFIG, "window: must be at least the concurrency");
  if (RestoreMax(options.stop_timeout).count() < 0)
    return Error(Reason::INVALID_CONFIG, "stop_timeout: must not be negative");
  if (batches.max_records < 1 || batches.max_records > options.window)
    return Error(Reason::INVALID_CONFIG, "max_records: must be from 1 to the window of ",
                 options.window);
  if (batches.max_wait.count() < 0 || batches.max_wait > kLongestBatchWait)
    return Error(Reason::INVALID_CONFIG, "max_wait: must be from 0 to one hour");
  return RetryRule{options.retries, options.backoff}.Validate();
}

bool IsPausedOrMoving(const ConsumerCore& consumer, const ReadRecord& record) {
  return std::ranges::none_of(consumer.ViewForLoop().partitions, [&](const auto& holding) {
    return holding.partition.partition == record.partition &&
           holding.partition.topic == record.topic && !holding.paused && !holding.taken;
  });
}

Status NotStored(std::string_view what, const Status& status) {
  StatusParts parts = status.parts();
  parts.message = StrCat(what, " was not stored: ", parts.message);
  return Status(std::move(parts));
}

// The thread that calls Run is the dispatcher, and only it calls the consumer. Handlers take their
// jobs from the schedule themselves. No thread calls the program while it holds mutex_.
class RunLoop : public std::enable_shared_from_this<RunLoop> {
 public:
  using Job = RunSchedule::Job;
  // It gets the first job of a batch.
  using Handler = std::function<Status(const Job&)>;

  RunLoop(std::shared_ptr<ConsumerCore> consumer, const Handler& handler,
          const RunBatchOptions& batches, const RunOptions& options)
      : consumer_(std::move(consumer)),
        client_(*consumer_->reader().client()),
        handler_(handler),
        options_(options),
        has_batches_(batches.max_records > 1),
        name_(StrCat("the consumer of group ", QuoteText(consumer_->options().group))),
        progress_timeout_(ToNanos(consumer_->options().progress_timeout)),
        stop_timeout_(ToNanos(RestoreMax(options.stop_timeout))),
        stop_token_(CurrentStopToken() != nullptr ? *CurrentStopToken() : std::stop_token()),
        schedule_({static_cast<size_t>(options.concurrency), options.window,
                   consumer_->options().reader.window_bytes,
                   std::min(stop_timeout_, progress_timeout_ / 2), batches.max_records,
                   ToNanos(batches.max_wait)}),
        verdicts_(client_, schedule_, options, name_) {}

  Status Run();

 private:
  using Lock = std::unique_lock<std::mutex>;
  struct RunningAttempt {
    uint64_t number = 0;
    MonoTime began;
    const Job* first = nullptr;
  };

  // --- The dispatcher
  void Dispatch();
  // Exchanges progress and records with the consumer. Returns whether records came.
  bool Exchange(Lock& lock, OutageReport& outage);
  // Whether a handler has run for the whole progress timeout.
  bool HasOverdueHandler(Lock& lock);
  Status StartWorkers(std::vector<std::thread>* workers);

  // --- Any thread, with mutex_ held
  void Work();
  // Returns false if no job may start. Both advance `now`, so that a record costs one reading of
  // the clock.
  bool HandleNext(Lock& lock, MonoTime& now);
  void Attempt(Lock& lock, Job* first, MonoTime& now);
  void AwaitOutputs(Lock& lock, Job* first, SendScope& sends);
  void OnOutputs(Lock& lock, Job* first, const Status& status);
  void OnFailure(Lock& lock, Job* first, const Status& error, bool paused_or_moving);
  void StoreDeadLetter(Lock& lock, Job* job);
  void OnDeadLetter(Lock& lock, Job* job, const Status& status);
  // A function that any thread may call without mutex_, also after the loop's end.
  std::function<void(const Status&)> Later(void (RunLoop::*step)(Lock&, Job*, const Status&),
                                           Job* job);
  // Ends the loop for records that cannot be finished.
  void Abandon(Job* first, const Status& error);
  void NoticeStop();
  void Fail(const Status& error);
  void AnnounceChange(MonoTime now);

  const std::shared_ptr<ConsumerCore> consumer_;
  ClientCore& client_;
  const Handler& handler_;
  const RunOptions options_;
  const bool has_batches_;
  const std::string name_;
  const Nanos progress_timeout_;
  const Nanos stop_timeout_;
  const std::stop_token stop_token_;
  std::shared_ptr<ProducerCore> dead_letters_;

  std::mutex mutex_;
  std::condition_variable has_work_;
  RunSchedule schedule_;
  RunVerdicts verdicts_;
  RunStopTimer stop_timer_{stop_timeout_};
  std::list<RunningAttempt> attempts_;  // the oldest first
  std::list<RunningAttempt> spare_attempts_;
  uint64_t attempt_count_ = 0;
  size_t attempts_with_letters_ = 0;  // that a redrive has sent back
  std::condition_variable attempt_ended_;
  uint64_t oldest_at_last_progress_ = 0;
  MonoTime valid_until_;
  Status error_;
  bool ended_ = false;
  bool dispatcher_wants_space_ = false;
  bool overdue_reported_ = false;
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
        StrCat(name_, " could not finish some records before its stop, so ", repeated,
               " later ones will be handled again; if none has failed, lower the window or raise "
               "stop_timeout"));
  for (std::thread& worker : workers) worker.join();
  // What is still pending belongs to records that stay unfinished.
  if (dead_letters_ != nullptr) (void)dead_letters_->Close(std::chrono::milliseconds(0));
  consumer_->UpdateLoop(last);
  const Status closed = consumer_->EndLoop(stop_timer_.TimeForCommit(client_.Now()));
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
    if (stop_timer_.started() && now >= valid_until_) schedule_.Stop(now, stop_timer_.step());
    if (schedule_.Stopped(now)) return;
    if (options_.concurrency == 1) {
      for (MonoTime time = now; time - now < kInlineHandlingTime && HandleNext(lock, time);) {
        busy = true;
        // A batch is too much work to stay uncommitted while the next one runs.
        if (has_batches_) break;
      }
    } else if (schedule_.MayHaveWork(now)) {
      has_work_.notify_one();
    }
    dispatcher_wants_space_ = schedule_.Wanted() == 0;
    if (busy) continue;
    // A record that is due already waits for a handler, not for this thread.
    const MonoTime due = schedule_.NextDue().value_or(now);
    lock.unlock();
    consumer_->loop().Wait(due > now ? due : now + kLoopCheckInterval);
    lock.lock();
  }
}

bool RunLoop::HasOverdueHandler(Lock& lock) {
  if (attempts_.empty() || client_.Now() - attempts_.front().began < progress_timeout_) {
    overdue_reported_ = false;
    return false;
  }
  // The loop stays away from the consumer, so that it does not rejoin until the handler returns.
  valid_until_ = {};
  if (std::exchange(overdue_reported_, true)) return true;
  const std::string record = DescribeBatch(*attempts_.front().first);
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
  const uint64_t oldest = attempts_.empty() ? 0 : attempts_.front().number;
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
  const MonoTime now = client_.Now();
  schedule_.Reconcile(view.partitions, now);
  schedule_.ExpectMorePartitions(!view.settled);
  if (records.ok())
    for (const ReadRecord& record : *records) schedule_.Add(record, now);
  return (records.ok() && !records->empty()) || (schedule_.draining() && !was_draining) ||
         (wanted == 0 && schedule_.Wanted() > 0);
}

void RunLoop::Work() {
  const LoopControl::Thread member(consumer_->loop());
  Lock lock(mutex_);
  while (!ended_)
    if (MonoTime now = client_.Now(); !HandleNext(lock, now)) has_work_.wait(lock);
}

bool RunLoop::HandleNext(Lock& lock, MonoTime& now) {
  NoticeStop();
  Job* job = now < valid_until_ ? schedule_.Start(now) : nullptr;
  if (job == nullptr) return false;
  AnnounceChange(now);
  if (!job->final_error.ok()) {
    StoreDeadLetter(lock, job);
    now = client_.Now();
  } else {
    Attempt(lock, job, now);
  }
  AnnounceChange(now);
  return true;
}

void RunLoop::Attempt(Lock& lock, Job* first, MonoTime& now) {
  if (spare_attempts_.empty()) spare_attempts_.emplace_back();
  const auto attempt = spare_attempts_.begin();
  *attempt = {++attempt_count_, now, first};
  attempts_.splice(attempts_.end(), spare_attempts_, attempt);
  const size_t has_letters = HasRedrivenLetter(*first) ? 1 : 0;
  attempts_with_letters_ += has_letters;
  const auto is_rival = [first](const auto& one) {
    return SharesKeyWithLetter(*first, *one.first);
  };
  while (attempts_with_letters_ > 0 && std::any_of(attempts_.begin(), attempt, is_rival)) {
    attempt_ended_.wait(lock);
    now = client_.Now();
  }
  const OutageRule::Call call = verdicts_.Begin();
  if (first->is_retry()) ++consumer_->loop().counters().retries;
  lock.unlock();
  // The failures of a failed call concern nobody, because the next attempt sends its own records.
  SendScope sends;
  const Status status = CallWithoutThrowing([&] { return handler_(*first); });
  const bool excused = !status.ok() && IsPausedOrMoving(*consumer_, first->record);
  lock.lock();
  now = client_.Now();
  spare_attempts_.splice(spare_attempts_.begin(), attempts_, attempt);
  if (attempts_with_letters_ > 0) attempt_ended_.notify_all();
  attempts_with_letters_ -= has_letters;
  if (!status.ok()) return OnFailure(lock, first, status, excused);
  verdicts_.Succeed(call, first, now);
  if (sends.used()) return AwaitOutputs(lock, first, sends);
  ForEachOfBatch(first, [this](Job* job) { schedule_.Succeed(job); });
}

// A batch holds its keys meanwhile, so that it can be split if the brokers refuse an output.
void RunLoop::AwaitOutputs(Lock& lock, Job* first, SendScope& sends) {
  const bool is_batch = first->next() != nullptr;
  ForEachOfBatch(first, [&](Job* job) { schedule_.Detach(job, is_batch); });
  lock.unlock();
  const bool pending = sends.Finish(Later(&RunLoop::OnOutputs, first));
  lock.lock();
  if (!pending) OnOutputs(lock, first, {});
}

void RunLoop::OnOutputs(Lock& lock, Job* first, const Status& status) {
  if (status.ok()) return ForEachOfBatch(first, [this](Job* job) { schedule_.Confirm(job); });
  ++consumer_->loop().counters().failures;
  ForEachOfBatch(first, [this](Job* job) { schedule_.Reattach(job); });
  // Later records of its key may have run already, so a retry would break their order.
  const Status error = NotStored("a record that its handler has sent", status);
  if (!BlamesRecord(status)) return Abandon(first, error);
  if (first->next() != nullptr) return schedule_.Split(first, client_.Now());
  first->final_error = error;
  StoreDeadLetter(lock, first);
}

void RunLoop::OnFailure(Lock& lock, Job* first, const Status& error, bool paused_or_moving) {
  using Excuse = RunVerdicts::Excuse;
  ++consumer_->loop().counters().failures;
  NoticeStop();
  Excuse excuse = paused_or_moving ? Excuse::kPauseOrRebalance : Excuse::kNone;
  if (stop_timer_.started()) excuse = Excuse::kStop;
  verdicts_.Fail(first, error, excuse, client_.Now());
  if (first->final_error.ok()) return consumer_->loop().Wake();
  IsLostOutput(error) ? Abandon(first, error) : StoreDeadLetter(lock, first);
}

void RunLoop::StoreDeadLetter(Lock& lock, Job* job) {
  if (dead_letters_ == nullptr) return Abandon(job, job->final_error);
  schedule_.Detach(job);
  lock.unlock();
  const Result<OwnedRecord> letter = MakeDeadLetter(
      job->record, job->final_error, options_.dead_letter_topic, consumer_->options().group);
  const auto done = Later(&RunLoop::OnDeadLetter, job);
  const auto report = [done](const DeliveryReport& sent) { done(sent.status); };
  const Status accepted = letter.ok() ? dead_letters_->Send(*letter, report) : letter.status();
  if (!accepted.ok()) done(accepted);
  lock.lock();
}

void RunLoop::OnDeadLetter(Lock& /*lock*/, Job* job, const Status& status) {
  if (status.ok()) {
    consumer_->letters().Note(job->record);
    ++consumer_->loop().counters().dead_letters;
    client_.ReportProblem(
        DescribeDeadLetter(job->record, job->final_error, options_.dead_letter_topic));
    return schedule_.Confirm(job);
  }
  schedule_.Reattach(job);
  if (!status.retryable()) return Abandon(job, NotStored("its dead letter", status));
  client_.ReportProblem(StrCat("the dead letter of ", DescribeBatch(*job),
                               " is not stored yet: ", status.ToString()));
  const MonoTime due = client_.Now() + kDeadLetterRetryPause;
  schedule_.Retry(job, due, due);
}

std::function<void(const Status&)> RunLoop::Later(void (RunLoop::*step)(Lock&, Job*, const Status&),
                                                  Job* job) {
  return [weak = weak_from_this(), step, job](const Status& status) {
    const std::shared_ptr<RunLoop> self = weak.lock();
    if (self == nullptr) return;
    Lock lock(self->mutex_);
    if (self->ended_) return;
    (self.get()->*step)(lock, job, status);
    const MonoTime now = self->client_.Now();
    self->AnnounceChange(now);
    if (self->options_.concurrency == 1 && self->schedule_.MayHaveWork(now))
      self->consumer_->loop().Wake();
  };
}

void RunLoop::Abandon(Job* first, const Status& error) {
  Fail(UnfinishedRecordError(OriginalRecord(first->record), error));
  ForEachOfBatch(first, [this](Job* job) { schedule_.Abandon(job); });
}

void RunLoop::NoticeStop() {
  if (stop_timer_.started() ||
      !(consumer_->loop().stop_requested() || stop_token_.stop_requested()))
    return;
  stop_timer_.Start(client_.Now());
  schedule_.Stop(stop_timer_.end_of_handling(), stop_timer_.step());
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

Status RunWith(const std::shared_ptr<ConsumerCore>& consumer, const RunLoop::Handler& handler,
               const RunBatchOptions& batches, const RunOptions& options) {
  Status status = ValidateRun(options, batches);
  if (status.ok()) status = BeginConsumerLoop(*consumer, options.dead_letter_topic, false);
  return status.ok() ? std::make_shared<RunLoop>(consumer, handler, batches, options)->Run()
                     : status;
}

}  // namespace
}  // namespace client

inline namespace v0 {

Status Consumer::RunLoop(const std::function<Status(const ReadRecord&)>& handler,
                         const RunOptions& options) {
  const auto call = [&](const client::RunSchedule::Job& job) {
    // This saves the copy of a record that cannot be a dead letter.
    if (job.record.headers.empty()) return handler(job.record);
    return handler(client::OriginalRecord(job.record));
  };
  return client::RunWith(core_, call, {.max_records = 1, .max_wait = {}}, options);
}

Status Consumer::RunBatchLoop(const std::function<Status(const std::vector<ReadRecord>&)>& handler,
                              const RunBatchOptions& batches, const RunOptions& options) {
  const auto call = [&](const client::RunSchedule::Job& first) {
    std::vector<ReadRecord> records;
    for (const client::RunSchedule::Job* job = &first; job != nullptr; job = job->next())
      records.push_back(client::OriginalRecord(job->record));
    return handler(records);
  };
  return client::RunWith(core_, call, batches, options);
}

}  // namespace v0
}  // namespace varve
