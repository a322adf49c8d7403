#include "server/object_storage/backup/restore/restored_ids.h"

#include <algorithm>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_split.h"
#include "common/base/strings.h"
#include "server/cluster/restored_terms.h"

namespace varve::server {
namespace {

// 2025-01-01. The terms last until 2057.
constexpr int64_t kTermClockOriginMs = 1'735'689'600'000;
constexpr int64_t kMsPerTerm = 500;
constexpr uint64_t kLastClockTerm = kMaxTerm.value() - (uint64_t{1} << 26);
constexpr Nanos kLead = 2 * kSecond;

uint64_t RandomWordOf(const DirectoryId& directory, size_t word) {
  uint64_t value = 0;
  for (size_t i = 0; i < 8; ++i) value = value << 8 | directory.bytes[8 * word + i];
  return value;
}

}  // namespace

RestoredTerm ChooseRestoredTerm(Term used, WallTime now) {
  // A time before the origin wraps around to a value above kLastClockTerm.
  const auto by_clock = static_cast<uint64_t>((now.value() - kTermClockOriginMs) / kMsPerTerm);
  const uint64_t term = std::max(by_clock, used.value() + kTermsLeftForLostElections + 1);
  if (by_clock >= kTermsSkippedWithoutClock && term <= kLastClockTerm &&
      term - by_clock <= 2 * kTermsLeftForLostElections)
    return {Term(term), kLead + static_cast<int64_t>(term - by_clock) * kMsPerTerm * kMillisecond};
  // This clock is wrong, or that of an earlier restore was. It still tells restores apart.
  constexpr uint64_t kTermsOfWrongClock = uint64_t{1} << 22;
  return {std::min(used + kTermsSkippedWithoutClock + by_clock % kTermsOfWrongClock, kMaxTerm),
          kLead};
}

uint64_t ClockInTerms(WallTime now) {
  const auto terms = static_cast<uint64_t>((now.value() - kTermClockOriginMs) / kMsPerTerm);
  return terms >= kTermsSkippedWithoutClock && terms <= kLastClockTerm ? terms : 0;
}

// Restores that cannot write their claim, or that read copies of one store, still need the clock to
// tell them apart. The term rises a little more slowly than the clock, which so catches up.
RestoredTerm ChooseRestoredTerm(Term used, const TermClaim& top, WallTime now) {
  if (used.value() + kTermsLeftForLostElections >= top.end) return ChooseRestoredTerm(used, now);
  constexpr uint64_t kTermsAfterWrongClock = uint64_t{1} << 16;
  const uint64_t clock = ClockInTerms(now);
  uint64_t term = top.end + static_cast<uint64_t>(now.value() / kMsPerTerm) % kTermsAfterWrongClock;
  if (top.clock != 0 && clock >= top.clock)
    term = std::min(top.end + (clock - top.clock) * 7 / 8, std::max(top.end, kLastClockTerm));
  return {Term(std::min(std::max(term, clock), kMaxTerm.value())), kLead};
}

std::string TermClaimKey(const TermClaim& claim) {
  return StrCat(kTermClaimsPrefix, claim.first, "_", claim.end, "_", claim.clock, "_",
                claim.owner.ToString());
}

std::optional<TermClaim> ParseTermClaimKey(std::string_view key) {
  if (!key.starts_with(kTermClaimsPrefix)) return std::nullopt;
  const std::vector<std::string> fields =
      absl::StrSplit(std::string(key.substr(kTermClaimsPrefix.size())), '_');
  TermClaim claim;
  const bool valid = fields.size() == 4 && absl::SimpleAtoi(fields[0], &claim.first) &&
                     absl::SimpleAtoi(fields[1], &claim.end) &&
                     absl::SimpleAtoi(fields[2], &claim.clock) &&
                     DirectoryId::Parse(fields[3], &claim.owner) && claim.first < claim.end &&
                     claim.end <= kMaxTerm.value();
  return valid ? std::optional(claim) : std::nullopt;
}

// Clusters that were never restored count from 0, and earlier releases skipped 2^36 and 2^34 ids.
int64_t FirstRestoredProducerId(const DirectoryId& directory) {
  constexpr uint64_t kLowest = uint64_t{1} << 44;
  return static_cast<int64_t>(kLowest + RandomWordOf(directory, 0) % (uint64_t{1} << 52));
}

GroupId FirstRestoredGroupId(GroupId next, const DirectoryId& directory) {
  constexpr uint64_t kLostGroups = uint64_t{1} << 24;
  return std::max(next, kFirstTopicGroup) + kLostGroups +
         RandomWordOf(directory, 1) % (uint64_t{1} << 42);
}

// The gap takes one empty batch for every 2^31 offsets.
int64_t ChooseOffsetGap(const DirectoryId& directory, uint64_t salt) {
  constexpr int kGapBits = 38;
  constexpr uint64_t kGoldenRatio = 0x9E3779B97F4A7C15;
  const uint64_t random = (RandomWordOf(directory, 0) + salt) * kGoldenRatio;
  return static_cast<int64_t>((uint64_t{1} << kGapBits) + (random >> (64 - kGapBits)));
}

uint64_t RandomTermsToSkip(const DirectoryId& directory) {
  return RandomWordOf(directory, 1) >> 44;
}

}  // namespace varve::server
