#include "server/listeners/kafka/quota/produce_pacer.h"

#include <algorithm>

namespace varve::server::kafka {
namespace {

// An idempotent producer has at most five requests in flight.
constexpr int kRequestsBehindFirst = 4;
// The time in which a client that has paused sends these requests.
constexpr Nanos kPipelineFillTime = 200 * kMillisecond;
// Clients close a connection that has been idle for nine minutes.
constexpr Nanos kLongestAnnouncedPause = 300 * kSecond;

Nanos PacedTimeout(const ProducePacer::Request& request) {
  return std::clamp(request.timeout_ms * kMillisecond, 4 * kSecond, 30 * kSecond);
}

// A transaction times out after two request timeouts by default. A delivery timeout is never
// shorter than the request's.
Nanos LongestAnnouncedPause(const ProducePacer::Request& request) {
  if (request.transactional) return PacedTimeout(request);
  return std::max(3 * PacedTimeout(request),
                  std::min(request.timeout_ms * kMillisecond / 2, kLongestAnnouncedPause));
}

}  // namespace

Nanos ProducePacer::Patience(const Request& request, MonoTime now) {
  const Nanos timeout = PacedTimeout(request);
  // Reconnecting must not skip a pause. The next request may also wait for an enforced one.
  if (!charged_at_) return timeout / 4;
  // The enforced pause does not explain this silence, so the client has only now sent the request.
  const bool paused_itself = now >= pause_ends_ && now - *charged_at_ >= timeout / 4 * 3;
  if (!paused_itself || pause_ends_ - pause_began_ < timeout) return 0;
  // Its records are old by now, so those that it sends together are stored together.
  unpaused_requests_ = kRequestsBehindFirst;
  return std::clamp(paid_at_ - now, kPipelineFillTime, timeout / 4 * 3);
}

ProducePacer::Pause ProducePacer::Charge(const Request& request, Nanos debt, MonoTime now) {
  if (!charged_at_ || now >= pause_ends_) pause_began_ = now;
  charged_at_ = now;
  paid_at_ = now + debt;
  pause_ends_ = std::clamp(pause_began_ + LongestAnnouncedPause(request), now, paid_at_);
  const bool unpaused = unpaused_requests_ > 0;
  if (unpaused) --unpaused_requests_;
  return {unpaused ? 0 : std::min(debt, PacedTimeout(request) / 2), pause_ends_ - now};
}

}  // namespace varve::server::kafka
