// LoginLimiter: limits how fast a client can guess passwords.
#ifndef VARVE_SERVER_SECURITY_LOGIN_LIMITER_H_
#define VARVE_SERVER_SECURITY_LOGIN_LIMITER_H_

#include <cstddef>
#include <cstdint>
#include <mutex>
#include <string>
#include <string_view>
#include <vector>

#include "common/env/clock.h"
#include "server/api/access.h"
#include "server/security/rate_limit.h"

namespace varve::server {

// Failures count against the pair of address and user name, apart for each login method, and
// against the address alone; an IPv6 address counts as its /64. Nothing counts against a user
// alone, so nobody can lock a user out from elsewhere. An address at its limit locks out no user
// either: it only gets fewer guesses for the names that it has not logged in with.
//
// The counters are a table of fixed size under a keyed hash, so a client can neither grow the table
// nor choose whose counter it shares. Thread-safe.
class LoginLimiter {
 public:
  static constexpr RateLimit kPerUser = {.burst = 10, .interval = kSecond};
  // A SCRAM proof does not show that its password was tried before, so the retries of clients with
  // an old password count. FailureDelay keeps about 40 such connections below this limit.
  static constexpr RateLimit kPerScramUser = {.burst = 60, .interval = 200 * kMillisecond};
  static constexpr Nanos kMaxFailureDelay = 8 * kSecond;  // Clients wait about 10 s for an answer.
  // Between two guesses for a name, once the address is at its limit.
  static constexpr Nanos kPauseAtAddressLimit = 5 * kSecond;
  static constexpr RateLimit kPerAddress = {.burst = 100, .interval = 100 * kMillisecond};

  struct Source {
    uint64_t address = 0;  // hashes
    uint64_t pair = 0;
    RateLimit limit = kPerUser;  // of the pair
  };
  enum class Verdict : uint8_t { kAccepted, kWrong, kThrottled };

  explicit LoginLimiter(const Clock& clock);

  [[nodiscard]] Source SourceOf(std::string_view address, std::string_view user,
                                LoginMethod method = LoginMethod::kPassword) const;
  // Whether even the right password would be refused, so that a key derivation is not worth it.
  [[nodiscard]] bool Throttled(const Source& source);
  [[nodiscard]] bool AddressAtLimit(const Source& source);
  // How long the answer to a failure should wait, so that the next attempt is within the limit.
  [[nodiscard]] Nanos FailureDelay(const Source& source);
  // Counts an attempt, and says what the client may be told about it.
  Verdict Judge(const Source& source, bool correct);

 private:
  static constexpr size_t kSlots = size_t{1} << 16;
  struct Slot {
    MonoTime address_full_at;
    MonoTime pair_full_at;
    uint64_t accepted_pair = 0;
    uint64_t paused_pair = 0;
  };
  Slot& SlotOf(uint64_t hash);                       // mutex_ held
  bool Refuses(const Source& source, MonoTime now);  // mutex_ held

  const Clock& clock_;
  const std::string key_;
  std::mutex mutex_;
  std::vector<Slot> slots_;  // allocated at the first login
};

}  // namespace varve::server

#endif  // VARVE_SERVER_SECURITY_LOGIN_LIMITER_H_
