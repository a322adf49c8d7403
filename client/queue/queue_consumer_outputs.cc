// QueueConsumerCore: acknowledges no delivery whose output the client has failed to store.
#include <algorithm>
#include <utility>

#include "client/core/status_mapping.h"
#include "client/queue/queue_consumer_core.h"
#include "common/base/text.h"

namespace varve::client {

void QueueConsumerCore::SettleAfterOutputs(std::vector<std::string> receipts,
                                           const QueueSettlement& settlement, Done done,
                                           const QueueSettlement& release) {
  const auto is_held = [this](const std::string& receipt) { return held_.contains(receipt); };
  if (settlement.action != QueueSettlement::Action::kAcknowledge ||
      std::ranges::none_of(receipts, is_held))
    return Settle(std::move(receipts), settlement, std::move(done));
  next_acknowledgements_.push_back({std::move(receipts), settlement, std::move(done), release});
  AwaitOutputs();
}

// One wait runs at a time, so that a fast worker does not flush its producers for every job.
void QueueConsumerCore::AwaitOutputs() {
  if (!acknowledgements_.empty() || next_acknowledgements_.empty()) return;
  acknowledgements_.swap(next_acknowledgements_);
  client_->AfterOutputs([weak = weak_from_this(), attempt = attempt_] {
    const auto self = weak.lock();
    if (!self || self->attempt_ != attempt) return;
    for (Acknowledgement& one : std::exchange(self->acknowledgements_, {}))
      self->AcknowledgeOrRelease(std::move(one));
    self->AwaitOutputs();
  });
}

void QueueConsumerCore::AcknowledgeOrRelease(Acknowledgement one) {
  const Status error = watches_.Check(one.receipts);
  if (error.ok()) {
    reported_failed_output_ = false;
    return Settle(std::move(one.receipts), one.settlement, std::move(one.done));
  }
  if (!std::exchange(reported_failed_output_, true)) {
    client_->ReportProblem(
        StrCat("the consumer of queue ", QuoteText(options_.queue), ": ", error.ToString()));
  }
  Settle(std::move(one.receipts), one.release,
         [error, done = std::move(one.done)](const Status&) { done(error); });
}

void QueueConsumerCore::AfterAcknowledgements(Done done) {
  if (acknowledgements_.empty()) return done({});
  auto& last = next_acknowledgements_.empty() ? acknowledgements_ : next_acknowledgements_;
  last.push_back({{}, {}, std::move(done)});
}

void QueueConsumerCore::FailAcknowledgements(const Status& why) {
  watches_.Clear();
  for (auto* waiting : {&acknowledgements_, &next_acknowledgements_})
    for (const Acknowledgement& one : std::exchange(*waiting, {}))
      one.done(WithOutcome(why, RequestOutcome::kNotApplied));
}

}  // namespace varve::client
