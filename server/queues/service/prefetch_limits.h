// PrefetchLimits: what the basic.qos calls of one channel mean.
#ifndef VARVE_SERVER_QUEUES_SERVICE_PREFETCH_LIMITS_H_
#define VARVE_SERVER_QUEUES_SERVICE_PREFETCH_LIMITS_H_

#include <cstdint>
#include <optional>

#include "common/env/clock.h"
#include "server/api/queue_requests.h"

namespace varve::server::queueing {

struct SharedLimit {
  uint32_t count = 0;         // 0: none
  bool replaces_own = false;  // The consumers' own limits do not apply.
};

// Pure. PrefetchScope::kInferred has to tell two kinds of programs apart. Most call basic.qos
// before a basic.consume, and mean that consumer. Celery calls it when its consumers have started,
// and again whenever it holds another task for later, and means the channel. So a call that no
// consumer follows sets the channel's limit, and a second one with another count settles that for
// good.
class PrefetchLimits {
 public:
  // How long a new count waits for a consumer to follow it.
  static constexpr Nanos kConsumeWait = 500 * kMillisecond;

  void Set(PrefetchScope scope, uint32_t count, bool has_consumers, MonoTime now);
  // Call it when a client asks for a consumer.
  void OnConsume();

  // The own limit of a consumer that starts now.
  [[nodiscard]] uint32_t per_consumer() const { return per_consumer_; }
  [[nodiscard]] SharedLimit Shared(MonoTime now) const;
  // When Shared changes without a call.
  [[nodiscard]] std::optional<MonoTime> NextChange(MonoTime now) const;

 private:
  uint32_t per_consumer_ = 0;
  uint32_t shared_ = 0;
  std::optional<MonoTime> inferred_from_;  // From then on, `per_consumer_` is the channel's limit.
  bool inferred_for_good_ = false;
};

}  // namespace varve::server::queueing

#endif  // VARVE_SERVER_QUEUES_SERVICE_PREFETCH_LIMITS_H_
