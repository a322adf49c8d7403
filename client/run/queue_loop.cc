// QueueConsumer::Run: threads that take deliveries, call the handler and settle them.
#include <atomic>
#include <bit>
#include <chrono>
#include <functional>
#include <future>
#include <memory>
#include <mutex>
#include <string>
#include <system_error>
#include <thread>
#include <utility>
#include <vector>

#include "client/core/status_mapping.h"
#include "client/producer/send_scope.h"
#include "client/queue/queue_consumer_core.h"
#include "client/run/handler_failures.h"
#include "client/run/job_triage.h"
#include "common/base/text.h"
#include "varve/queue.h"
#include "varve/stop_scope.h"

namespace varve {
namespace client {
namespace {

constexpr Nanos kQuickJob = 10 * kMillisecond;
constexpr std::chrono::seconds kLongestWaitForSettlement(1);
// Any running job may be the cause of a failed write that its SendScope has not followed.
const QueueSettlement kReleaseAfterOtherOutput{QueueSettlement::Action::kRelease,
                                               std::chrono::seconds(1), /*uncounted=*/true};

// After a quick job, a handler's thread goes on with the next delivery at once, and the prefetch
// bounds how many settlements are pending. After a longer one it waits for the settlement, so that
// a crash in the next job does not repeat this one.
class QueueLoop : public std::enable_shared_from_this<QueueLoop> {
 public:
  using Handler = std::function<Status(const QueueDelivery&)>;

  QueueLoop(std::shared_ptr<QueueConsumerCore> consumer, const Handler& handler,
            bool reports_outages)
      : consumer_(std::move(consumer)),
        client_(consumer_->client()),
        handler_(handler),
        name_(StrCat("the consumer of queue ", QuoteText(consumer_->options().queue))),
        stop_token_(CurrentStopToken() != nullptr ? *CurrentStopToken() : std::stop_token()),
        outage_(client_, name_),
        triage_(reports_outages) {}

  Status Run(int concurrency);

 private:
  void Work();
  void Handle(const QueueDelivery& delivery);
  // Any thread may call these two.
  QueueSettlement Judge(const JobTriage::Job& job, const Status& result);
  // It sets `answered`, unless that is null, when the broker has answered.
  void Settle(const std::string& receipt, const QueueSettlement& settlement,
              const std::shared_ptr<std::promise<void>>& answered);
  [[nodiscard]] bool stopping() const {
    return consumer_->loop().stop_requested() || stop_token_.stop_requested();
  }
  // Waits briefly, and returns false, if an outage allows no further job yet.
  bool TakeTurn();
  void Fail(const Status& error);

  const std::shared_ptr<QueueConsumerCore> consumer_;
  ClientCore& client_;
  const Handler& handler_;
  const std::string name_;
  const std::stop_token stop_token_;
  std::atomic<size_t> unsettled_{0};

  std::mutex take_mutex_;  // Only one idle thread looks for a stop.
  OutageReport outage_;    // under take_mutex_
  std::mutex triage_mutex_;
  JobTriage triage_;
  std::mutex error_mutex_;
  Status error_;
};

Status QueueLoop::Run(int concurrency) {
  const StopScope uninterrupted({});
  std::vector<std::thread> workers;
  try {
    while (static_cast<int>(workers.size()) + 1 < concurrency)
      workers.emplace_back(&QueueLoop::Work, this);
  } catch (const std::system_error& error) {
    Fail(NotRetryable(
        Error(Reason::OVERLOADED, "cannot start the threads of the handlers: ", error.what())));
  }
  Work();
  for (std::thread& worker : workers) worker.join();
  const MonoTime deadline = client_.Now() + ToNanos(kLoopCloseTimeout);
  while (unsettled_ > 0 && client_.Now() < deadline) consumer_->loop().Wait(deadline);
  if (const size_t left = unsettled_; left > 0) {
    client_.executor().Post([consumer = consumer_] { consumer->ReleaseStarted(); });
    Fail(Error(Reason::DEADLINE_EXCEEDED, left,
               " deliveries were not settled in time, and may come again"));
  }
  std::unique_lock lock(error_mutex_);
  Status result = error_;
  lock.unlock();
  if (!result.ok()) client_.ReportProblem(StrCat(name_, " has ended: ", result.ToString()));
  return result;
}

void QueueLoop::Work() {
  const LoopControl::Thread member(consumer_->loop());
  while (true) {
    std::unique_lock turn(take_mutex_);
    if (stopping()) return;
    if (!TakeTurn()) continue;
    const Result<std::vector<QueueDelivery>> taken =
        consumer_->inbox().Take(std::chrono::milliseconds(kLoopCheckInterval / kMillisecond), 1);
    if (!taken.ok() && !taken.status().retryable()) return Fail(taken.status());
    outage_.Note(taken.status());
    turn.unlock();
    if (!taken.ok() || taken->empty()) continue;
    consumer_->NoteStarted(*taken);
    Handle(taken->front());
  }
}

bool QueueLoop::TakeTurn() {
  std::unique_lock lock(triage_mutex_);
  const MonoTime now = client_.Now();
  const Nanos wait = triage_.TakeTurn(now);
  lock.unlock();
  if (wait > 0) consumer_->loop().Wait(now + wait);
  return wait == 0;
}

void QueueLoop::Handle(const QueueDelivery& delivery) {
  ++unsettled_;
  std::unique_lock lock(triage_mutex_);
  const JobTriage::Job job = triage_.Begin(delivery);
  lock.unlock();
  if (job.is_retry) ++consumer_->loop().counters().retries;
  const MonoTime began = client_.Now();
  SendScope sends;
  const Status result = CallWithoutThrowing([&] { return handler_(delivery); });
  const auto answered =
      client_.Now() - began < kQuickJob ? nullptr : std::make_shared<std::promise<void>>();
  const auto settled = answered ? answered->get_future() : std::future<void>();
  const auto settle = [weak = weak_from_this(), receipt = delivery.receipt, job, result,
                       answered](const Status& sent) {
    if (const auto self = weak.lock())
      self->Settle(receipt, self->Judge(job, result.ok() ? sent : result), answered);
  };
  if (!sends.Finish(settle)) settle(Status());
  if (settled.valid()) (void)settled.wait_for(kLongestWaitForSettlement);
}

QueueSettlement QueueLoop::Judge(const JobTriage::Job& job, const Status& result) {
  std::unique_lock lock(triage_mutex_);
  if (result.ok()) {
    const bool outage_ended = triage_.Succeed(job, client_.Now());
    lock.unlock();
    if (outage_ended) client_.ReportProblem(DescribeEndOfOutage(name_));
    return {QueueSettlement::Action::kAcknowledge};
  }
  const auto [settlement, outage_began] = triage_.Fail(job, result, stopping(), client_.Now());
  lock.unlock();
  ++consumer_->loop().counters().failures;
  const bool rejects = settlement.action == QueueSettlement::Action::kReject;
  const std::string text = StrCat(
      name_, rejects ? " rejects" : " releases", " a message that has failed at attempt ",
      job.attempt, settlement.uncounted ? ", which does not count: " : ": ", result.ToString());
  // A queue without a back-off returns the message at once, which must not flood the terminal.
  if (outage_began) {
    client_.ReportProblem(DescribeOutage(name_, result.ToString()));
  } else if (rejects || (!settlement.uncounted && std::has_single_bit(job.attempt))) {
    client_.ReportProblem(text);
  } else {
    client_.Log(LogLevel::kWarning, text);
  }
  return settlement;
}

void QueueLoop::Settle(const std::string& receipt, const QueueSettlement& settlement,
                       const std::shared_ptr<std::promise<void>>& answered) {
  const auto done = [weak = weak_from_this(), answered](const Status& settled) {
    if (answered) answered->set_value();
    const std::shared_ptr<QueueLoop> self = weak.lock();
    if (self == nullptr) return;
    if (!settled.ok())
      self->client_.Log(LogLevel::kWarning,
                        StrCat(self->name_, " may get a message again: ", settled.ToString()));
    if (--self->unsettled_ == 0) self->consumer_->loop().Wake();
  };
  client_.executor().Post([weak = std::weak_ptr(consumer_), receipt, settlement, done] {
    if (const auto consumer = weak.lock())
      consumer->SettleAfterOutputs({receipt}, settlement, done, kReleaseAfterOtherOutput);
  });
}

void QueueLoop::Fail(const Status& error) {
  const std::lock_guard lock(error_mutex_);
  if (error_.ok()) error_ = error;
  consumer_->loop().RequestStop();
}

}  // namespace
}  // namespace client

inline namespace v0 {

Status QueueConsumer::RunLoop(const std::function<Status(const QueueDelivery&)>& handler,
                              const QueueRunOptions& options) {
  using client::Error;
  const std::shared_ptr<client::QueueConsumerCore> core = core_;
  const uint32_t prefetch = core->options().prefetch;
  if (options.concurrency < 1 || static_cast<uint32_t>(options.concurrency) > prefetch)
    return Error(Reason::INVALID_CONFIG,
                 "concurrency: must be from 1 to the consumer's prefetch of ", prefetch);
  if (Status status = client::CheckLoopCaller(core->client()); !status.ok()) return status;
  if (!core->loop().Begin())
    return Error(Reason::INVALID_REQUEST, "another Run is using the consumer");
  Status result = std::make_shared<client::QueueLoop>(core, handler, options.reports_outages)
                      ->Run(options.concurrency);
  client::CloseQueueConsumer(core);
  core->loop().End();
  return result;
}

}  // namespace v0
}  // namespace varve
