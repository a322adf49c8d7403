// Backoff: how long to wait before attempt after attempt.
#ifndef VARVE_CLIENT_CORE_BACKOFF_H_
#define VARVE_CLIENT_CORE_BACKOFF_H_

#include <algorithm>
#include <array>

#include "common/env/clock.h"
#include "common/env/random.h"

namespace varve::client {

struct BackoffLimits {
  Nanos first = 50 * kMillisecond;
  Nanos most = kSecond;
};

// Doubles from `first` to `most` with every fourth failure (from 1), and takes off up to half at
// random, so that clients that failed together do not come back together. A pause is so short
// beside those before it that who waits for a new leader does not sleep long past its election.
inline Nanos BackoffAfter(uint32_t failures, const BackoffLimits& limits, Random& random) {
  const uint32_t doublings = std::min(failures > 0 ? (failures - 1) / 4 : 0, 20u);
  const Nanos full =
      limits.first > limits.most >> doublings ? limits.most : limits.first << doublings;
  return full - static_cast<Nanos>(random.Below(static_cast<uint64_t>(full / 2 + 1)));
}

// For somebody who is at work on it: partitions that are being told how a transaction ended.
inline Nanos ShortPauseAfter(uint32_t failures) {
  return kMillisecond << std::min(failures > 0 ? failures - 1 : 0, 6u);
}

// For who looks for a new leader after so many looks led nowhere. A hand-over is over in some
// milliseconds, an election is not.
inline Nanos SeekPauseAfter(uint32_t failures, const BackoffLimits& limits, Random& random) {
  constexpr std::array<Nanos, 4> kHandOver = {0, 4 * kMillisecond, 8 * kMillisecond,
                                              16 * kMillisecond};
  if (failures < kHandOver.size()) return std::min(kHandOver[failures], limits.first);
  return BackoffAfter(failures - (kHandOver.size() - 1), limits, random);
}

}  // namespace varve::client

#endif  // VARVE_CLIENT_CORE_BACKOFF_H_
