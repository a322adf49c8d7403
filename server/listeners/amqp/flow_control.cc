#include "server/listeners/amqp/flow_control.h"

#include <algorithm>
#include <utility>

namespace varve::server::amqp {

bool FlowControl::UpdateOutput(uint64_t written_bytes, uint64_t sent_bytes) {
  reply_bytes_ = written_bytes - delivered_bytes_;
  if (!paused_ || stopped_) reply_bytes_at_pause_ = reply_bytes_;
  const size_t usual = paused_ ? kResumeUnsentBytes : kPauseUnsentBytes;
  const bool pause = stopped_ || written_bytes - sent_bytes > (memory_short_ ? usual / 32 : usual);
  return std::exchange(paused_, pause) != pause;
}

InputLevel FlowControl::Level(size_t frame_held, size_t frame_missing) const {
  InputLevel level = level_;
  level.complete += backlog_bytes_;
  // A frame behind held ones would only be held too.
  if (level.complete > 0 && level.missing == 0) {
    level.complete += frame_held;
    return level;
  }
  level.unfinished += frame_held;
  level.missing = std::max(level.missing, frame_missing);
  return level;
}

bool FlowControl::BeginBody(size_t bytes) {
  if (bytes <= kLargeBodyBytes) return true;
  if (arriving_bytes_ + bytes > kMaxArrivingBytesPerConnection) return false;
  arriving_bytes_ += bytes;
  return true;
}

void FlowControl::EndBody(size_t bytes) {
  if (bytes <= kLargeBodyBytes) return;
  ++large_bodies_ended_;
  arriving_bytes_ -= bytes;
}

}  // namespace varve::server::amqp
