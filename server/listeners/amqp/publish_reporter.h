// PublishReporter: turns the outcomes of a channel's publishes into returns and confirms.
#ifndef VARVE_SERVER_LISTENERS_AMQP_PUBLISH_REPORTER_H_
#define VARVE_SERVER_LISTENERS_AMQP_PUBLISH_REPORTER_H_

#include <cstdint>
#include <optional>
#include <span>

#include "common/amqp/frame_writer.h"
#include "server/api/queue_requests.h"
#include "server/listeners/amqp/protocol.h"

namespace varve::server::amqp {

// Outcomes arrive in the order of the publishes, so one cumulative basic.ack confirms each run of
// them and never covers an undecided publish. Not thread-safe.
class PublishReporter {
 public:
  PublishReporter(FrameWriter& writer, uint16_t channel) : writer_(writer), channel_(channel) {}

  void CountPublish() { ++published_; }
  // The next publish gets the number 1, unless confirms are on already.
  void EnableConfirms() { unconfirmed_ = unconfirmed_.value_or(published_); }
  [[nodiscard]] bool confirms() const { return unconfirmed_.has_value(); }

  // Stops at the first publish that failed, and returns the error that closes the channel.
  [[nodiscard]] MaybeFailure Report(std::span<PublishOutcome> outcomes);

 private:
  // The number of the last publish that was reported, or 0 if it came before confirm.select.
  [[nodiscard]] uint64_t LastNumber() const;
  void Acknowledge();

  FrameWriter& writer_;
  const uint16_t channel_;
  uint64_t published_ = 0;
  uint64_t reported_ = 0;
  std::optional<uint64_t> unconfirmed_;  // The publishes before confirm.select.
  uint64_t confirmed_ = 0;               // The highest number in a basic.ack or basic.nack.
};

}  // namespace varve::server::amqp

#endif  // VARVE_SERVER_LISTENERS_AMQP_PUBLISH_REPORTER_H_
