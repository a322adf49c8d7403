#include "server/api/throttle.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "common/base/error_detail.h"
#include "common/base/text.h"
#include "server/api/client_load.h"

namespace varve::server {

Throttle::Throttle(const Gate& gate, Requester client, Traffic traffic)
    : gate_(&gate),
      quotas_(gate.security() == nullptr ? nullptr : &gate.security()->quotas()),
      load_(&gate.client_load()),
      client_(std::move(client)),
      traffic_(traffic) {}

Throttle::Throttle(const Gate& gate, const RequestContext& context, Traffic traffic)
    : Throttle(gate, Requester(context), traffic) {
  if (!context.listener_throttles) return;
  quotas_ = nullptr;
  load_ = nullptr;
}

uint64_t Throttle::rate() const {
  return quotas_ == nullptr ? 0 : quotas_->Rate(client_.identity, client_.client_id, traffic_);
}

Nanos Throttle::Charge(size_t bytes) const {
  using enum ClientLoad::Direction;
  if (load_ != nullptr)
    load_->Add(client_.identity, client_.client_id, traffic_ == Traffic::kConsume ? kOut : kIn,
               bytes);
  if (quotas_ == nullptr) return 0;
  const Nanos debt = quotas_->Charge(client_.identity, client_.client_id, traffic_, bytes);
  if (debt > 0) gate_->slow_requests().NoteThrottled(client_, traffic_, rate(), debt);
  return debt;
}

Nanos Throttle::Pause() const { return std::min(Charge(0), kMaxThrottle); }

Nanos Throttle::WaitOf(const WaitingTransfer& transfer, MonoTime now) const {
  const Nanos left = transfer.until ? *transfer.until - now : kQuotaRecheck;
  if (gate_->closed() || (transfer.abandoned && transfer.abandoned()) || left <= 0) return 0;
  return std::min({quotas_->TakeTurn(client_.identity, client_.client_id, traffic_, transfer.since),
                   kQuotaRecheck, left});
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
  return std::min({quotas_->TakeTurn(client_.identity, client_.client_id, traffic_, call.since),
                   kQuotaRecheck, left});
}

absl::Status Throttle::Refusal() const {
  absl::Status refusal =
      MakeError(Reason::QUOTA_EXCEEDED, "user ", QuoteText(client_.identity.user),
                client_.client_id.empty() ? "" : " with client id " + QuoteText(client_.client_id),
                " is over its ", traffic_ == Traffic::kProduce ? "produce" : "consume",
                " quota of ", rate(), " bytes per second");
  SetErrorDetail("quota", "bytes", &refusal);
  return refusal;
}

}  // namespace varve::server
