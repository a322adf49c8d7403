#include "server/security/login_limiter.h"

#include <algorithm>

#include "common/base/bytes.h"
#include "common/base/strings.h"
#include "server/security/crypto.h"

namespace varve::server {

LoginLimiter::LoginLimiter(const Clock& clock) : clock_(clock), key_(SecretRandomBytes(16)) {}

LoginLimiter::Source LoginLimiter::SourceOf(std::string_view address, std::string_view user,
                                            LoginMethod method) const {
  constexpr size_t kNetworkBytes = 8;
  const bool ipv6 = address.find(':') != std::string_view::npos;
  const std::string network =
      ipv6 ? IpAddressBytes(address.substr(0, address.find('%'))).substr(0, kNetworkBytes)
           : std::string(address);
  const std::string of_address = Digest(ScramMechanism::kSha256, StrCat(key_, network));
  const std::string of_pair =
      Digest(ScramMechanism::kSha256, StrCat(of_address, NameOf(method), ":", user));
  return {LoadBig<uint64_t>(of_address.data()), LoadBig<uint64_t>(of_pair.data()),
          method == LoginMethod::kPassword ? kPerUser : kPerScramUser};
}

LoginLimiter::Slot& LoginLimiter::SlotOf(uint64_t hash) {
  if (slots_.empty()) slots_.resize(kSlots, {clock_.Now(), clock_.Now(), 0});
  return slots_[hash % kSlots];
}

bool LoginLimiter::Refuses(const Source& source, MonoTime now) {
  const Slot& pair = SlotOf(source.pair);
  return source.limit.Exhausted(pair.pair_full_at, now) ||
         (pair.paused_pair == source.pair && pair.pair_full_at > now);
}

bool LoginLimiter::Throttled(const Source& source) {
  const std::lock_guard lock(mutex_);
  return Refuses(source, clock_.Now());
}

bool LoginLimiter::AddressAtLimit(const Source& source) {
  const std::lock_guard lock(mutex_);
  return kPerAddress.Exhausted(SlotOf(source.address).address_full_at, clock_.Now());
}

Nanos LoginLimiter::FailureDelay(const Source& source) {
  const std::lock_guard lock(mutex_);
  // At the address's limit, the delay would tell which names have logged in from there.
  const MonoTime now = clock_.Now();
  if (kPerAddress.Exhausted(SlotOf(source.address).address_full_at, now)) return kMaxFailureDelay;
  const Nanos backlog = SlotOf(source.pair).pair_full_at - now;
  return std::clamp<Nanos>(backlog - kPerUser.burst * source.limit.interval, 0, kMaxFailureDelay);
}

LoginLimiter::Verdict LoginLimiter::Judge(const Source& source, bool correct) {
  const std::lock_guard lock(mutex_);
  const MonoTime now = clock_.Now();
  if (Refuses(source, now)) return Verdict::kThrottled;
  Slot& pair = SlotOf(source.pair);
  if (pair.paused_pair == source.pair) pair.paused_pair = 0;
  if (correct) {
    pair.accepted_pair = source.pair;
    return Verdict::kAccepted;
  }
  MonoTime& address = SlotOf(source.address).address_full_at;
  const bool address_exhausted = kPerAddress.Exhausted(address, now);
  if (address_exhausted && pair.accepted_pair != source.pair) {
    // Pauses do not add up, so a flood of names cannot exhaust the pairs that share their slots.
    pair.paused_pair = source.pair;
    pair.pair_full_at = std::max(pair.pair_full_at, now + kPauseAtAddressLimit);
  } else {
    source.limit.Take(&pair.pair_full_at, now);
  }
  // Another answer would tell that this user has logged in from here, and so exists.
  if (address_exhausted) return Verdict::kThrottled;
  kPerAddress.Take(&address, now);
  return Verdict::kWrong;
}

}  // namespace varve::server
