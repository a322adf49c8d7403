#include "server/api/throttle.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "common/base/error_detail.h"
#include "common/base/text.h"

namespace varve::server {

Throttle::Throttle(const Gate& gate, Identity identity, std::string client_id, Traffic traffic)
    : gate_(&gate),
      quotas_(gate.security() == nullptr ? nullptr : &gate.security()->quotas()),
      identity_(std::move(identity)),
      client_id_(std::move(client_id)),
      traffic_(traffic) {}

Throttle::Throttle(const Gate& gate, const RequestContext& context, Traffic traffic)
    : Throttle(gate, context.identity, context.client_id, traffic) {
  if (context.listener_throttles) quotas_ = nullptr;
}

uint64_t Throttle::rate() const {
  return quotas_ == nullptr ? 0 : quotas_->Rate(identity_, client_id_, traffic_);
}

Nanos Throttle::Charge(size_t bytes) const {
  return quotas_ == nullptr ? 0 : quotas_->Charge(identity_, client_id_, traffic_, bytes);
}

Nanos Throttle::Pause() const { return std::min(Charge(0), kMaxThrottle); }

Nanos Throttle::WaitOf(const WaitingTransfer& transfer, MonoTime now) const {
  const Nanos left = transfer.until ? *transfer.until - now : kQuotaRecheck;
  if (gate_->closed() || (transfer.abandoned && transfer.abandoned()) || left <= 0) return 0;
  return std::min(
      {quotas_->TakeTurn(identity_, client_id_, traffic_, transfer.since), kQuotaRecheck, left});
}

absl::StatusOr<Nanos> Throttle::WaitOf(const WaitingCall& call, MonoTime now) const {
  constexpr Nanos kLongestWorkMargin = 5 * kSecond;
  if (quotas_ == nullptr) return Nanos{0};
  const Nanos debt = Charge(0);
  // Requests that wait must not take the memory of other users.
  const bool crowded =
      traffic_ == Traffic::kProduce && gate_->memory_used() > gate_->memory_limit() / 4 * 3;
  if (crowded || gate_->closed()) {
    if (debt >= kMaxThrottle) return Refusal();
    return Nanos{0};
  }
  const Nanos margin = std::min((call.deadline - call.since) / 4, kLongestWorkMargin);
  const Nanos left = std::max<Nanos>(call.deadline - now - margin, 0);
  if (debt > left + call.lead) return Refusal();
  if (left == 0) return Nanos{0};
  return std::min(
      {quotas_->TakeTurn(identity_, client_id_, traffic_, call.since), kQuotaRecheck, left});
}

// The command line of 0.3.0 recognises this error by " bytes per second".
absl::Status Throttle::Refusal() const {
  absl::Status refusal =
      MakeError(Reason::QUOTA_EXCEEDED, "user ", QuoteText(identity_.user),
                client_id_.empty() ? "" : " with client id " + QuoteText(client_id_),
                " is over its ", traffic_ == Traffic::kProduce ? "produce" : "consume",
                " quota of ", rate(), " bytes per second");
  SetErrorDetail("quota", "bytes", &refusal);
  return refusal;
}

}  // namespace varve::server
