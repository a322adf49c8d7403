// RateLimit: a token bucket whose whole state is one point in time.
#ifndef VARVE_SERVER_SECURITY_RATE_LIMIT_H_
#define VARVE_SERVER_SECURITY_RATE_LIMIT_H_

#include <algorithm>
#include <cstdint>

#include "common/env/clock.h"

namespace varve::server {

// Allows `burst` events at once, and then one per `interval`. The caller keeps `full_at`, the time
// at which its bucket is full again.
struct RateLimit {
  int64_t burst = 0;
  Nanos interval = 0;

  [[nodiscard]] bool Exhausted(MonoTime full_at, MonoTime now) const {
    return full_at - now > (burst - 1) * interval;
  }
  void Take(MonoTime* full_at, MonoTime now) const {
    *full_at = std::max(*full_at, now) + interval;
  }
};

}  // namespace varve::server

#endif  // VARVE_SERVER_SECURITY_RATE_LIMIT_H_
