// Liveness: the heartbeats and the timeouts of an open connection.
#ifndef VARVE_SERVER_LISTENERS_AMQP_LIVENESS_H_
#define VARVE_SERVER_LISTENERS_AMQP_LIVENESS_H_

#include <cstdint>

#include "absl/status/status.h"
#include "common/env/clock.h"

namespace varve::server::amqp {

// A client must not leave its output unread, or a large message unfinished, for longer than this.
inline constexpr Nanos kStallTimeout = 60 * kSecond;

// The state of a connection at one tick. The counts start with the connection.
struct TrafficSample {
  uint64_t received_bytes = 0;
  uint64_t written_bytes = 0;  // Encoded for the client.
  uint64_t sent_bytes = 0;     // Taken by the socket.
  uint64_t large_bodies_ended = 0;
  bool receives_large_body = false;
  bool reading = true;  // False while the broker itself holds the client back.
};

// It compares samples, so moving bytes costs no look at the clock. Pure.
class Liveness {
 public:
  explicit Liveness(MonoTime start)
      : received_at_(start), written_at_(start), sent_at_(start), body_at_(start) {}

  // DEADLINE_EXCEEDED if the connection must be closed. A `heartbeat` of 0 means none.
  absl::Status Check(MonoTime now, const TrafficSample& sample, Nanos heartbeat);
  // Whether a heartbeat frame is due, as of the last Check.
  [[nodiscard]] bool HeartbeatDue(MonoTime now, Nanos heartbeat) const {
    return heartbeat > 0 && now - written_at_ >= heartbeat / 2;
  }

 private:
  TrafficSample last_;
  MonoTime received_at_, written_at_, sent_at_, body_at_;
};

}  // namespace varve::server::amqp

#endif  // VARVE_SERVER_LISTENERS_AMQP_LIVENESS_H_
