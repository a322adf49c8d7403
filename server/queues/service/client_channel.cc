#include "server/queues/service/client_channel.h"

#include "common/base/error.h"
#include "server/api/rpc_table.h"

namespace varve::server::queueing {
namespace {

// A client can send operations without replies faster than a step that waits for a leader ends.
constexpr size_t kMaxWaitingSteps = 100'000;

absl::Status NotTransactional() {
  return MakeError(Reason::QUEUE_PRECONDITION_FAILED, "channel is not transactional");
}

}  // namespace

ClientChannel::ClientChannel(ScopeRef scope)
    : scope_(std::move(scope)),
      publisher_(std::make_shared<ChannelPublisher>(scope_)),
      consumers_(std::make_shared<ChannelConsumers>(scope_)) {}

void ClientChannel::Enqueue(Needs needs, Step step) {
  if (!scope_->closing) scope_->backend.EndExpiredSessions();
  if (steps_.size() == kMaxWaitingSteps)
    scope_->connection->Lose(
        MakeError(Reason::OVERLOADED, kMaxWaitingSteps, " operations of one channel are waiting"));
  steps_.push_back({needs, std::move(step)});
  RunSteps();
}

void ClientChannel::EndStep(const absl::Status& status) {
  scope_->failed = scope_->failed || !status.ok();
  busy_ = false;
  RunSteps();
}

void ClientChannel::RunSteps() {
  if (std::exchange(running_, true)) return;
  const auto alive = shared_from_this();  // A step may close the channel.
  while (!busy_ && !steps_.empty()) {
    Queued next = std::move(steps_.front());
    steps_.pop_front();
    busy_ = true;
    const absl::Status refusal =
        closed_ ? MakeError(Reason::CANCELLED, "the channel is closed") : scope_->refusal();
    if (!refusal.ok() || next.needs == Needs::kNothing || scope_->backend.is_open()) {
      next.step(*this, refusal);
      continue;
    }
    scope_->backend.Open([self = shared_from_this(), step = std::move(next.step)](
                             const absl::Status& status) mutable { step(*self, status); });
  }
  running_ = false;
}

void ClientChannel::Publish(PublishBatch batch) {
  scope_->connection->NoteBatch(batch);
  if (batch.quota_bytes > 0) {
    size_t cost = 0;
    for (const size_t each : batch.costs) cost += each;
    Enqueue(Needs::kNothing,
            [bytes = batch.quota_bytes, cost](ClientChannel& channel, const absl::Status&) {
              channel.scope_->connection->PayForBatch(
                  bytes, cost, [self = channel.shared_from_this()] { self->EndStep(); });
            });
  }
  Enqueue(Needs::kQueues, [batch = std::move(batch)](ClientChannel& channel,
                                                     const absl::Status& refusal) mutable {
    if (!refusal.ok()) {
      channel.publisher_->Refuse(batch, refusal);
    } else if (channel.transaction_) {
      channel.transaction_->Add(std::move(batch));
    } else {
      // The registry keeps the channel until its close has run, which is a later step.
      return channel.publisher_->Publish(std::move(batch), [&channel] { channel.EndStep(); });
    }
    channel.EndStep();
  });
}

void ClientChannel::Settle(std::vector<Settlement> settlements, QueueDone done) {
  Enqueue(Needs::kNothing, [settlements = std::move(settlements), done = std::move(done)](
                               ClientChannel& channel, const absl::Status& refusal) mutable {
    if (refusal.ok()) return channel.EndStep(channel.SettleNow(settlements, std::move(done)));
    if (done) done(refusal);
    channel.EndStep();
  });
}

// The valid settlements take effect even if another one fails, unless the channel stops there.
absl::Status ClientChannel::SettleNow(const std::vector<Settlement>& settlements, QueueDone done) {
  const MonoTime began = scope_->backend.parts().clock.Now();
  std::vector<SettledDelivery> settled;
  settled.reserve(settlements.size());
  absl::Status status;
  for (const Settlement& settlement : settlements)
    if (status.ok() || !scope_->options.stop_after_error)
      status.Update(consumers_->book().Take(settlement, &settled));
  scope_->CountRequest(Rpc::kSettleMessages, status, began);
  if (QueueChannelEvents* listener = scope_->listener(); listener && !done && !status.ok())
    listener->OnChannelError(status);
  if (transaction_) {
    transaction_->Add(std::move(settled));
    if (done) done(status);
  } else if (!done || status.ok()) {
    consumers_->Settle(std::move(settled), std::move(done));
  } else {
    consumers_->Settle(std::move(settled), [status, done = std::move(done)](
                                               const absl::Status&) mutable { done(status); });
  }
  return status;
}

void ClientChannel::SelectTransactions() {
  if (!transaction_) transaction_.emplace(scope_, *publisher_, *consumers_);
}

void ClientChannel::Commit(StatusDone done) {
  if (!transaction_) return done(NotTransactional());
  transaction_->Commit(std::move(done));
}

absl::Status ClientChannel::Rollback() {
  if (!transaction_) return NotTransactional();
  transaction_->Rollback();
  return absl::OkStatus();
}

void ClientChannel::Close(StatusDone done) {
  if (closed_) return done(absl::OkStatus());
  when_closed_.push_back(std::move(done));
  if (std::exchange(scope_->closing, true)) return;
  Enqueue(Needs::kNothing, [](ClientChannel& channel, const absl::Status&) { channel.CloseNow(); });
}

void ClientChannel::CloseNow() {
  if (transaction_) transaction_->Rollback();
  consumers_->Close([self = shared_from_this()](const absl::Status& status) {
    self->publisher_->WhenReported([self, status] {
      self->closed_ = true;
      self->scope_->events.reset();
      for (StatusDone& done : std::exchange(self->when_closed_, {})) done(status);
      self->EndStep();
    });
  });
}

bool ClientChannel::DependsOn(uint32_t partition) const {
  return consumers_->DependsOn(partition) || (transaction_ && transaction_->HoldsFrom(partition));
}

}  // namespace varve::server::queueing
