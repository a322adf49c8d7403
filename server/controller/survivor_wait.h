// SurvivorWait: when the controller may believe `varved recover --only-survivor`.
#ifndef VARVE_SERVER_CONTROLLER_SURVIVOR_WAIT_H_
#define VARVE_SERVER_CONTROLLER_SURVIVOR_WAIT_H_

#include <optional>

#include "common/env/clock.h"

namespace varve::server {

inline constexpr Nanos kSurvivorPatience = 15 * kSecond;

// The controller gives up the replicas of other brokers only after none of them has called for
// kSurvivorPatience. Nothing is durable: a restart waits again. Not thread-safe.
class SurvivorWait {
 public:
  void NoteSurvivor() { has_survivor_ = true; }
  [[nodiscard]] bool has_survivor() const { return has_survivor_; }
  // The first call begins the wait.
  bool IsOver(MonoTime now) {
    if (!end_) end_ = now + kSurvivorPatience;
    return now >= *end_;
  }

 private:
  bool has_survivor_ = false;
  std::optional<MonoTime> end_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_CONTROLLER_SURVIVOR_WAIT_H_
