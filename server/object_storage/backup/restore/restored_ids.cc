#include "server/object_storage/backup/restore/restored_ids.h"

#include <algorithm>

#include "server/cluster/restored_terms.h"

namespace varve::server {
namespace {

// 2025-01-01. The terms last until 2057.
constexpr int64_t kTermClockOriginMs = 1'735'689'600'000;
constexpr int64_t kMsPerTerm = 500;
constexpr uint64_t kLastClockTerm = kMaxTerm.value() - (uint64_t{1} << 26);

uint64_t RandomWordOf(const DirectoryId& directory, size_t word) {
  uint64_t value = 0;
  for (size_t i = 0; i < 8; ++i) value = value << 8 | directory.bytes[8 * word + i];
  return value;
}

}  // namespace

RestoredTerm ChooseRestoredTerm(Term used, WallTime now) {
  constexpr Nanos kLead = 2 * kSecond;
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

}  // namespace varve::server
