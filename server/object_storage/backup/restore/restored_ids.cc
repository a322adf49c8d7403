#include "server/object_storage/backup/restore/restored_ids.h"

#include <algorithm>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_split.h"
#include "common/base/strings.h"
#include "server/cluster/new_history.h"

namespace varve::server {

// Restores that cannot write their claim, or that read copies of one store, still need the clock to
// tell them apart. The term rises a little more slowly than the clock, which so catches up.
RestoredTerm ChooseRestoredTerm(Term used, const TermClaim& top, WallTime now) {
  constexpr Nanos kLead = 2 * kSecond;
  const uint64_t clock = ClockInTerms(now);
  if (used.value() + kTermsLeftForLostElections >= top.end) {
    const Term first = FirstTermAfter(used, now);
    const uint64_t ahead = first.value() - clock;
    if (ahead > 2 * kTermsLeftForLostElections) return {first, kLead};
    return {first, kLead + static_cast<int64_t>(ahead) * kMsPerTerm * kMillisecond};
  }
  constexpr uint64_t kTermsAfterWrongClock = uint64_t{1} << 16;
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

GroupId FirstRestoredGroupId(GroupId next, const DirectoryId& directory) {
  constexpr uint64_t kLostGroups = uint64_t{1} << 24;
  return std::max(next, kFirstTopicGroup) + kLostGroups +
         RandomWordOf(directory, 1) % (uint64_t{1} << 42);
}

}  // namespace varve::server
