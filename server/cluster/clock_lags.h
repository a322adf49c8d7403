// ClockLags: how much younger than its date old data may be.
#ifndef VARVE_SERVER_CLUSTER_CLOCK_LAGS_H_
#define VARVE_SERVER_CLUSTER_CLOCK_LAGS_H_

#include <cstddef>
#include <cstdint>
#include <vector>

#include "common/base/bytes.h"
#include "common/base/types.h"

namespace varve::server {

// The year 9999. A clock beyond it, or before 1970, is ignored.
inline constexpr WallTime kLatestClockReading{253'402'300'799'999};

// A pure value. Lags do not add up: the largest one that applies counts.
class ClockLags {
 public:
  static constexpr size_t kMaxLags = 16;
  static constexpr size_t kLeastBytes = 1 + 2 * sizeof(int64_t);  // of the encoding with one lag

  // What was written before `until` may be `ms` younger than its date.
  void Note(WallTime until, int64_t ms);
  void Merge(const ClockLags& other);
  // The clock has moved by `ms` to `now`. A step back cancels an equal step forwards.
  void Shift(int64_t ms, WallTime now);
  // Lets no lag end after `now`.
  void EndBy(WallTime now);
  // Forgets the lags of up to `max_ms`, and all that ended until `released_at`.
  void Forget(int64_t max_ms, WallTime released_at);

  // The lag of what was written at `since` or later.
  [[nodiscard]] int64_t MsSince(WallTime since) const;
  // The latest time at which something with this date may really have been written.
  [[nodiscard]] WallTime LatestTimeOf(WallTime date) const;
  // 0 if there is no lag.
  [[nodiscard]] WallTime LatestEnd() const {
    return lags_.empty() ? WallTime{} : lags_.back().until;
  }

  // Joins lags until the encoding fits, or one is left. That can only delay deletion.
  void ShortenTo(size_t bytes);
  void Encode(ByteWriter* out) const;
  // Accepts hostile input, of which it keeps no lag.
  static ClockLags Decode(ByteReader* in);
  bool operator==(const ClockLags&) const = default;

 private:
  struct Lag {
    WallTime until;
    int64_t ms = 0;
    bool operator==(const Lag&) const = default;
  };
  void JoinTwo();

  std::vector<Lag> lags_;  // `until` ascends, and `ms` descends
};

}  // namespace varve::server

#endif  // VARVE_SERVER_CLUSTER_CLOCK_LAGS_H_
