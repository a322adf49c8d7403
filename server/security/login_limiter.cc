#include "server/security/login_limiter.h"

#include "common/base/bytes.h"
#include "common/base/strings.h"
#include "server/security/crypto.h"

namespace varve::server {

LoginLimiter::LoginLimiter(const Clock& clock) : clock_(clock), key_(SecretRandomBytes(16)) {}

LoginLimiter::Source LoginLimiter::SourceOf(std::string_view address, std::string_view user) const {
  constexpr size_t kNetworkBytes = 8;
  const bool ipv6 = address.find(':') != std::string_view::npos;
  const std::string network =
      ipv6 ? IpAddressBytes(address.substr(0, address.find('%'))).substr(0, kNetworkBytes)
           : std::string(address);
  const std::string of_address = Digest(ScramMechanism::kSha256, StrCat(key_, network));
  const std::string of_pair = Digest(ScramMechanism::kSha256, StrCat(of_address, user));
  return {LoadBig<uint64_t>(of_address.data()), LoadBig<uint64_t>(of_pair.data())};
}

LoginLimiter::Slot& LoginLimiter::SlotOf(uint64_t hash) {
  if (slots_.empty()) slots_.resize(kSlots, {clock_.Now(), clock_.Now(), 0});
  return slots_[hash % kSlots];
}

bool LoginLimiter::Throttled(const Source& source) {
  const std::lock_guard lock(mutex_);
  const MonoTime now = clock_.Now();
  return kPerUser.Exhausted(SlotOf(source.pair).pair_full_at, now) ||
         kPerAddress.Exhausted(SlotOf(source.address).address_full_at, now);
}

LoginLimiter::Verdict LoginLimiter::Judge(const Source& source, bool correct) {
  const std::lock_guard lock(mutex_);
  const MonoTime now = clock_.Now();
  Slot& pair = SlotOf(source.pair);
  MonoTime& address = SlotOf(source.address).address_full_at;
  if (kPerUser.Exhausted(pair.pair_full_at, now)) return Verdict::kThrottled;
  const bool address_exhausted = kPerAddress.Exhausted(address, now);
  if (address_exhausted && pair.accepted_pair != source.pair) return Verdict::kThrottled;
  if (correct) {
    pair.accepted_pair = source.pair;
    return Verdict::kAccepted;
  }
  kPerUser.Take(&pair.pair_full_at, now);
  // Another answer would tell that this user has logged in from here, and so exists.
  if (address_exhausted) return Verdict::kThrottled;
  kPerAddress.Take(&address, now);
  return Verdict::kWrong;
}

}  // namespace varve::server
