#include "server/listeners/amqp/publish_reporter.h"

#include "server/listeners/amqp/content.h"

namespace varve::server::amqp {

uint64_t PublishReporter::LastNumber() const {
  return unconfirmed_ && reported_ > *unconfirmed_ ? reported_ - *unconfirmed_ : 0;
}

void PublishReporter::Acknowledge() {
  const uint64_t last = LastNumber();
  if (last == confirmed_) return;
  writer_.WriteMethod(channel_, BasicAck{{}, last, last > confirmed_ + 1});
  confirmed_ = last;
}

MaybeFailure PublishReporter::Report(std::span<PublishOutcome> outcomes) {
  using Kind = PublishOutcome::Kind;
  for (PublishOutcome& outcome : outcomes) {
    if (outcome.kind == Kind::kRefused || outcome.kind == Kind::kFailed) Acknowledge();
    if (outcome.kind == Kind::kFailed) return FailureOf(outcome.error, BasicPublish::kId);
    ++reported_;
    if (pb::QueueMessage* message = outcome.returned.get()) {
      writer_.WriteMethod(channel_, BasicReturn{{},
                                                static_cast<uint16_t>(ReplyCode::kNoRoute),
                                                "NO_ROUTE",
                                                message->exchange(),
                                                message->routing_key()});
      WriteContent(writer_, channel_, *message);
    }
    if (outcome.kind == Kind::kRefused && LastNumber() > 0) {
      confirmed_ = LastNumber();
      writer_.WriteMethod(channel_, BasicNack{{}, confirmed_, false, false});
    }
  }
  Acknowledge();
  return std::nullopt;
}

}  // namespace varve::server::amqp
