// QueueConsumer::Run: threads that take deliveries, call the handler and settle them.
#include <atomic>
#include <bit>
#include <functional>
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
#include "common/base/text.h"
#include "varve/queue.h"
#include "varve/stop_scope.h"

namespace varve {
namespace client {
namespace {

// Settlements are asynchronous, so a handler's thread goes on with the next delivery at once. The
// prefetch bounds how many are pending.
class QueueLoop : public std::enable_shared_from_this<QueueLoop> {
 public:
  using Handler = std::function<Status(const QueueDelivery&)>;

  QueueLoop(std::shared_ptr<QueueConsumerCore> consumer, const Handler& handler)
      : consumer_(std::move(consumer)),
        client_(consumer_->client()),
        handler_(handler),
        name_(StrCat("the consumer of queue ", QuoteText(consumer_->options().queue))),
        stop_token_(CurrentStopToken() != nullptr ? *CurrentStopToken() : std::stop_token()),
        outage_(client_, name_) {}

  Status Run(int concurrency);

 private:
  void Work();
  void Handle(const QueueDelivery& delivery);
  // Any thread may call it.
  void Settle(const std::string& receipt, uint32_t earlier_deliveries, const Status& result);
  void Fail(const Status& error);

  const std::shared_ptr<QueueConsumerCore> consumer_;
  ClientCore& client_;
  const Handler& handler_;
  const std::string name_;
  const std::stop_token stop_token_;
  std::atomic<size_t> unsettled_{0};

  std::mutex take_mutex_;  // Only one idle thread looks for a stop.
  OutageReport outage_;    // under take_mutex_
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
  if (const size_t left = unsettled_; left > 0)
    Fail(Error(Reason::DEADLINE_EXCEEDED, left,
               " deliveries were not settled in time, and may come again"));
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
    if (consumer_->loop().stop_requested() || stop_token_.stop_requested()) return;
    const Result<std::vector<QueueDelivery>> taken =
        consumer_->inbox().Take(std::chrono::milliseconds(kLoopCheckInterval / kMillisecond), 1);
    if (!taken.ok() && !taken.status().retryable()) return Fail(taken.status());
    outage_.Note(taken.status());
    turn.unlock();
    if (taken.ok() && !taken->empty()) Handle(taken->front());
  }
}

void QueueLoop::Handle(const QueueDelivery& delivery) {
  ++unsettled_;
  SendScope sends;
  const Status result = CallWithoutThrowing([&] { return handler_(delivery); });
  const auto settle = [weak = weak_from_this(), receipt = delivery.receipt,
                       earlier = delivery.earlier_deliveries, result](const Status& sent) {
    if (const auto self = weak.lock()) self->Settle(receipt, earlier, result.ok() ? sent : result);
  };
  if (!sends.Finish(settle)) settle(Status());
}

void QueueLoop::Settle(const std::string& receipt, uint32_t earlier_deliveries,
                       const Status& result) {
  using Action = QueueSettlement::Action;
  Action action = Action::kAcknowledge;
  if (!result.ok()) {
    action = IsPermanentFailure(result) ? Action::kReject : Action::kRelease;
    const uint64_t attempt = uint64_t{earlier_deliveries} + 1;
    const std::string text =
        StrCat(name_, action == Action::kReject ? " rejects" : " releases",
               " a message that has failed at attempt ", attempt, ": ", result.ToString());
    // A queue without a back-off returns the message at once, which must not flood the terminal.
    if (action == Action::kReject || std::has_single_bit(attempt)) {
      client_.ReportProblem(text);
    } else {
      client_.Log(LogLevel::kWarning, text);
    }
  }
  const auto done = [weak = weak_from_this()](const Status& settled) {
    const std::shared_ptr<QueueLoop> self = weak.lock();
    if (self == nullptr) return;
    if (!settled.ok())
      self->client_.Log(LogLevel::kWarning,
                        StrCat(self->name_, " may get a message again: ", settled.ToString()));
    if (--self->unsettled_ == 0) self->consumer_->loop().Wake();
  };
  client_.executor().Post([weak = std::weak_ptr(consumer_), receipt, action, done] {
    if (const auto consumer = weak.lock()) consumer->Settle({receipt}, {action}, done);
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
  Status result = std::make_shared<client::QueueLoop>(core, handler)->Run(options.concurrency);
  client::CloseQueueConsumer(core);
  core->loop().End();
  return result;
}

}  // namespace v0
}  // namespace varve
