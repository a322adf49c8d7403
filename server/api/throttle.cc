#include "server/api/throttle.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"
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

absl::Status Throttle::Refusal() const {
  return MakeError(Reason::QUOTA_EXCEEDED, "user ", QuoteText(identity_.user),
                   client_id_.empty() ? "" : " with client id " + QuoteText(client_id_),
                   " is over its ", traffic_ == Traffic::kProduce ? "produce" : "consume",
                   " quota of ", rate(), " bytes per second");
}

}  // namespace varve::server
