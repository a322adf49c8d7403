// Throttle: a caller's byte quota in one direction, for listeners that do not pause by themselves.
#ifndef VARVE_SERVER_SERVICE_THROTTLE_H_
#define VARVE_SERVER_SERVICE_THROTTLE_H_

#include <cstddef>
#include <cstdint>

#include "common/base/error.h"
#include "common/base/text.h"
#include "server/api/gate.h"
#include "server/api/security.h"

namespace varve::server {

// Copyable and thread-safe; the gate's Security must outlive it.
class Throttle {
 public:
  Throttle(const Gate& gate, const RequestContext& context, Traffic traffic) : traffic_(traffic) {
    if (gate.security() == nullptr || context.listener_throttles ||
        context.identity.method == LoginMethod::kAnonymous)
      return;
    quotas_ = &gate.security()->quotas();
    identity_ = context.identity;
  }

  // As Quotas::Rate and Quotas::Charge.
  [[nodiscard]] uint64_t rate() const {
    return quotas_ == nullptr ? 0 : quotas_->Rate(identity_, traffic_);
  }
  Nanos Charge(size_t bytes) const {
    return quotas_ == nullptr ? 0 : quotas_->Charge(identity_, traffic_, bytes);
  }
  [[nodiscard]] Nanos Pause() const { return Charge(0); }

  // For a caller that is too far ahead of its quota to be slowed by a pause.
  [[nodiscard]] absl::Status Refusal() const {
    return MakeError(Reason::QUOTA_EXCEEDED, "user ", QuoteText(identity_.user),
                     " is over its quota of ", rate(), " bytes per second");
  }

 private:
  Quotas* quotas_ = nullptr;
  Identity identity_;
  Traffic traffic_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_SERVICE_THROTTLE_H_
