#include <algorithm>
#include <utility>

#include "client/core/admin_call.h"
#include "client/core/blocking.h"
#include "client/core/client_access.h"
#include "client/queue/queue_consumer_core.h"
#include "varve/queue.h"
#include "varve/stop_scope.h"

namespace varve {
namespace client {
namespace {

constexpr uint32_t kMaxQueuePrefetch = 10'000;
constexpr std::chrono::milliseconds kQueueCloseTimeout{1'000};

// Runs `step(core, done)` on the executor and waits for `done`.
template <class Step>
Status AwaitConsumer(const std::shared_ptr<QueueConsumerCore>& core,
                     std::chrono::milliseconds timeout, Step step) {
  return Await<Status>(core->client(), timeout, [&](QueueConsumerCore::Done done) {
    core->client().executor().Post(
        [core, step = std::move(step), done = std::move(done)] { step(*core, done); });
  });
}

Status SettleReceipts(const std::shared_ptr<QueueConsumerCore>& core,
                      std::vector<std::string> receipts, const QueueSettlement& settlement) {
  return AwaitConsumer(core, core->client().options().request_timeout,
                       [receipts = std::move(receipts), settlement](
                           QueueConsumerCore& consumer, const QueueConsumerCore::Done& done) {
                         consumer.SettleAfterOutputs(receipts, settlement, done);
                       });
}

}  // namespace

void CloseQueueConsumer(std::shared_ptr<QueueConsumerCore> core) {
  const StopScope uninterrupted({});
  core->inbox().End(Closed("consumer", Reason::CANCELLED));
  // The deliveries of those that take longer return to the queue.
  static_cast<void>(AwaitConsumer(
      core, kQueueCloseTimeout,
      [](QueueConsumerCore& self, const auto& done) { self.AfterAcknowledgements(done); }));
  const Status closed =
      AwaitConsumer(core, kQueueCloseTimeout,
                    [](QueueConsumerCore& self, const auto& done) { self.Close(done); });
  // The second call cancels a stream that the broker has not ended.
  if (!closed.ok()) core->client().executor().Post([core] { core->Close(nullptr); });
  core->callbacks().Finish(Error(Reason::OUTCOME_UNKNOWN, "the consumer was closed"));
  if (!core->client().executor().InExecutor()) core->callbacks().Wait();
}

}  // namespace client

inline namespace v0 {

Status QueueConsumerOptions::Validate() const {
  using client::Error;
  if (queue.empty()) return Error(Reason::INVALID_CONFIG, "queue: a name is required");
  if (prefetch < 1 || prefetch > client::kMaxQueuePrefetch)
    return Error(Reason::INVALID_CONFIG, "prefetch: must be from 1 to ", client::kMaxQueuePrefetch);
  const auto time = client::MaxAs(client::RestoreMax(lease), std::chrono::hours(12));
  if (time.count() < 1'000 || time > std::chrono::hours(12))
    return Error(Reason::INVALID_CONFIG, "lease: must be from 1 s to 12 h");
  if (Status status = client::CheckUtf8("the virtual host", virtual_host); !status.ok())
    return status;
  return client::CheckUtf8("the queue name", queue);
}

Result<QueueConsumer> QueueConsumer::Create(const Client& client, QueueConsumerOptions options) {
  if (Status status = options.Validate(); !status.ok()) return status;
  options.lease = client::RestoreMax(options.lease);
  QueueConsumer consumer(std::make_shared<client::QueueConsumerCore>(
      client::ClientAccess::CoreOf(client), std::move(options)));
  Status opened = client::AwaitConsumer(
      consumer.core_, consumer.core_->client().options().request_timeout,
      [](client::QueueConsumerCore& core, const auto& done) { core.Start(done); });
  if (!opened.ok()) return opened;
  return consumer;
}

QueueConsumer::QueueConsumer(std::shared_ptr<client::QueueConsumerCore> core)
    : core_(std::move(core)) {}
QueueConsumer::QueueConsumer(QueueConsumer&&) noexcept = default;

QueueConsumer& QueueConsumer::operator=(QueueConsumer&& other) noexcept {
  if (this == &other) return *this;
  const QueueConsumer old(std::move(*this));
  core_ = std::move(other.core_);
  return *this;
}

QueueConsumer::~QueueConsumer() {
  if (!core_) return;
  Close();
  client::ReleaseHandle(core_, core_->shared_client());
}

Result<std::vector<QueueDelivery>> QueueConsumer::Poll(std::chrono::milliseconds timeout,
                                                       size_t max_messages) {
  if (core_->client().executor().InExecutor())
    return client::Error(Reason::INVALID_REQUEST, "Poll cannot be called from a callback");
  if (Status status = core_->client().CheckCaller(); !status.ok()) return status;
  if (core_->loop().running())
    return client::Error(Reason::INVALID_REQUEST, "Poll cannot be called during Run");
  Result<std::vector<QueueDelivery>> taken =
      core_->inbox().Take(timeout, std::max<size_t>(max_messages, 1));
  if (taken.ok()) core_->NoteStarted(*taken);
  return taken;
}

Result<int> QueueConsumer::ReadyDescriptor() {
  if (core_->client().inherited()) return client::InheritedThroughFork();
  return core_->inbox().ReadyDescriptor();
}

Status QueueConsumer::Acknowledge(const QueueDelivery& delivery) {
  return client::SettleReceipts(core_, {delivery.receipt}, {QueueSettlement::Action::kAcknowledge});
}

Status QueueConsumer::Release(const QueueDelivery& delivery,
                              std::optional<std::chrono::milliseconds> delay) {
  return client::SettleReceipts(core_, {delivery.receipt},
                                {QueueSettlement::Action::kRelease, delay});
}

Status QueueConsumer::Reject(const QueueDelivery& delivery) {
  return client::SettleReceipts(core_, {delivery.receipt}, {QueueSettlement::Action::kReject});
}

Status QueueConsumer::Settle(const std::vector<QueueDelivery>& deliveries,
                             const QueueSettlement& settlement) {
  return client::SettleReceipts(core_, client::DeliveryReceipts(deliveries), settlement);
}

void QueueConsumer::SettleAsync(const std::vector<QueueDelivery>& deliveries,
                                const QueueSettlement& settlement,
                                std::function<void(const Status&)> done) {
  client::ClientCore& owner = core_->client();
  const auto report = [&owner, done = std::move(done)](const Status& status) {
    if (done) owner.RunCallback("the callback of SettleAsync", [&] { done(status); });
  };
  if (owner.inherited()) return report(client::InheritedThroughFork());
  auto once = client::TellOnce<Status>(owner, core_->callbacks().Track(report));
  owner.executor().Post(
      [core = core_, receipts = client::DeliveryReceipts(deliveries), settlement,
       once = std::move(once)] { core->SettleAfterOutputs(receipts, settlement, once); });
}

void QueueConsumer::Close() {
  if (!core_ || core_->client().inherited()) return;
  const std::shared_ptr<client::QueueConsumerCore> kept = core_;  // a callback may drop the handle
  if (kept->loop().InLoop()) return Stop();
  const StopScope uninterrupted({});
  if (!kept->client().executor().InExecutor())
    kept->loop().StopAndWait(client::DeadlineAfter(std::chrono::milliseconds::max()));
  client::CloseQueueConsumer(kept);
}

QueueConsumerStats QueueConsumer::stats() const {
  const client::LoopCounters& counted = core_->loop().counters();
  return {counted.failures, counted.retries, counted.dead_letters};
}

void QueueConsumer::Stop() noexcept { core_->loop().RequestStop(); }

}  // namespace v0
}  // namespace varve
