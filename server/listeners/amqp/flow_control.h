// FlowControl: bounds the memory of one connection by deciding when its work must wait.
#ifndef VARVE_SERVER_LISTENERS_AMQP_FLOW_CONTROL_H_
#define VARVE_SERVER_LISTENERS_AMQP_FLOW_CONTROL_H_

#include <cstddef>
#include <cstdint>

#include "common/base/limits.h"
#include "server/api/input_pool.h"

namespace varve::server::amqp {

// Deliveries pause when more output than the first size is unsent, and resume below the second.
inline constexpr size_t kPauseUnsentBytes = limits::kMiB;
inline constexpr size_t kResumeUnsentBytes = 256 * limits::kKiB;
// The replies that may pile up behind paused deliveries. The broker keeps reading until then,
// because a client with one thread cannot read while its own write is blocked.
inline constexpr size_t kMaxUnreadReplyBytes = 4 * limits::kMiB;
// The frames that may wait, on all channels, for the replies to earlier methods.
inline constexpr size_t kMaxBacklogBytes = limits::kMiB;
// Each basic.get may bring a message of the largest size.
inline constexpr size_t kMaxGetsInFlight = 8;

// A body above this size must arrive within the stall timeout.
inline constexpr size_t kLargeBodyBytes = 16 * limits::kKiB;
inline constexpr size_t kMaxArrivingBytesPerConnection = 64 * limits::kMiB;

// Not thread-safe.
class FlowControl {
 public:
  // Whether a channel may start its next method.
  [[nodiscard]] bool MayStartMethod() const {
    return !service_full_ && gets_ < kMaxGetsInFlight &&
           (!paused_ || reply_bytes_ - reply_bytes_at_pause_ <=
                            (memory_short_ ? limits::kUncountedCallBytes : kMaxUnreadReplyBytes));
  }
  // Whether the session may take another frame from the socket.
  [[nodiscard]] bool MayTakeFrame() const { return backlog_bytes_ <= kMaxBacklogBytes; }
  [[nodiscard]] bool deliveries_paused() const { return paused_; }

  // The arguments count from the start of the connection. Returns whether deliveries_paused() has
  // changed.
  bool UpdateOutput(uint64_t written_bytes, uint64_t sent_bytes);
  // While the broker lacks memory for replies, less output may be unsent.
  void set_memory_short(bool is_short) { memory_short_ = is_short; }
  void AddDeliveredBytes(uint64_t bytes) { delivered_bytes_ += bytes; }
  // The next UpdateOutput pauses deliveries for good.
  void StopDeliveries() { stopped_ = true; }
  void set_service_full(bool full) { service_full_ = full; }
  void BeginGet() { ++gets_; }
  void EndGet() { --gets_; }
  void AddBacklog(size_t bytes) { backlog_bytes_ += bytes; }
  void RemoveBacklog(size_t bytes) { backlog_bytes_ -= bytes; }

  // The memory of unfinished messages, and the bytes that they still lack.
  void AddUnfinished(size_t held, size_t missing) {
    level_.unfinished += held;
    level_.missing += missing;
  }
  void RemoveUnfinished(size_t held, size_t missing) {
    level_.unfinished -= held;
    level_.missing -= missing;
  }
  void CountMessage() { ++level_.finished; }
  // Publishes that the service has taken beyond its limit still count as input. Many connections
  // with one large message each therefore wait instead of being refused.
  void AddOverflow(size_t bytes) { level_.complete += bytes; }
  void ClearOverflow() { level_.complete = 0; }
  // The arguments describe the frame that is arriving.
  [[nodiscard]] InputLevel Level(size_t frame_held, size_t frame_missing) const;

  // False if the connection would exceed its limit. The body is then not counted.
  [[nodiscard]] bool BeginBody(size_t bytes);
  void EndBody(size_t bytes);
  [[nodiscard]] bool receives_large_body() const { return arriving_bytes_ > 0; }
  [[nodiscard]] uint64_t large_bodies_ended() const { return large_bodies_ended_; }

 private:
  InputLevel level_;
  size_t arriving_bytes_ = 0;
  uint64_t large_bodies_ended_ = 0;
  size_t backlog_bytes_ = 0;
  size_t gets_ = 0;
  uint64_t delivered_bytes_ = 0;
  uint64_t reply_bytes_ = 0;
  uint64_t reply_bytes_at_pause_ = 0;
  bool paused_ = false;
  bool stopped_ = false;
  bool memory_short_ = false;
  bool service_full_ = false;
};

}  // namespace varve::server::amqp

#endif  // VARVE_SERVER_LISTENERS_AMQP_FLOW_CONTROL_H_
