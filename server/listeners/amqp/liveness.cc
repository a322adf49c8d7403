#include "server/listeners/amqp/liveness.h"

#include "common/base/error.h"

namespace varve::server::amqp {

absl::Status Liveness::Check(MonoTime now, const TrafficSample& sample, Nanos heartbeat) {
  const bool held_back = !sample.reading || !last_.reading;
  if (held_back || sample.received_bytes != last_.received_bytes) received_at_ = now;
  if (sample.written_bytes != last_.written_bytes) written_at_ = now;
  if (sample.sent_bytes != last_.sent_bytes || sample.sent_bytes == sample.written_bytes)
    sent_at_ = now;
  if (held_back || !sample.receives_large_body ||
      sample.large_bodies_ended != last_.large_bodies_ended)
    body_at_ = now;
  last_ = sample;
  if (heartbeat > 0 && now - received_at_ > 2 * heartbeat)
    return MakeError(Reason::DEADLINE_EXCEEDED,
                     "missed heartbeats from the client, whose timeout is ", heartbeat / kSecond,
                     " s");
  if (now - sent_at_ > kStallTimeout)
    return MakeError(Reason::DEADLINE_EXCEEDED, "the client has read nothing for ",
                     kStallTimeout / kSecond,
                     " s; a slow consumer needs a prefetch limit (basic.qos)");
  if (now - body_at_ > kStallTimeout)
    return MakeError(Reason::DEADLINE_EXCEEDED, "the client did not finish a message within ",
                     kStallTimeout / kSecond, " s");
  return absl::OkStatus();
}

}  // namespace varve::server::amqp
