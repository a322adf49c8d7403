#include "server/amqp/flow_control.h"

#include <utility>

namespace varve::server::amqp {

bool FlowControl::UpdateOutput(uint64_t written_bytes, uint64_t sent_bytes) {
  reply_bytes_ = written_bytes - delivered_bytes_;
  if (!paused_ || stopped_) reply_bytes_at_pause_ = reply_bytes_;
  const bool pause =
      stopped_ || written_bytes - sent_bytes > (paused_ ? kResumeUnsentBytes : kPauseUnsentBytes);
  return std::exchange(paused_, pause) != pause;
}

bool FlowControl::MayBeginBody(uint64_t bytes) const {
  return bytes <= kLargeBodyBytes || arriving_bytes_ > 0 ||
         broker_arriving_bytes_.load(std::memory_order_relaxed) < kMaxArrivingBytesPerBroker;
}

bool FlowControl::BeginBody(size_t bytes) {
  if (bytes <= kLargeBodyBytes) return true;
  if (arriving_bytes_ + bytes > kMaxArrivingBytesPerConnection) return false;
  arriving_bytes_ += bytes;
  broker_arriving_bytes_.fetch_add(bytes, std::memory_order_relaxed);
  return true;
}

void FlowControl::EndBody(size_t bytes) {
  if (bytes <= kLargeBodyBytes) return;
  ++large_bodies_ended_;
  arriving_bytes_ -= bytes;
  broker_arriving_bytes_.fetch_sub(bytes, std::memory_order_relaxed);
}

}  // namespace varve::server::amqp
