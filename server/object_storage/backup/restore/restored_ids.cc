#include "server/object_storage/backup/restore/restored_ids.h"

#include <algorithm>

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

Term RestoredTerm(Term last, WallTime now) {
  // A time before the origin wraps around to a value above kLastClockTerm.
  const auto by_clock = static_cast<uint64_t>((now.value() - kTermClockOriginMs) / kMsPerTerm);
  if (by_clock > last.value() && by_clock <= kLastClockTerm) return Term(by_clock);
  // This clock is wrong, or that of an earlier restore was. It still tells restores apart.
  constexpr uint64_t kLostElections = 100'000;
  constexpr uint64_t kTermsOfWrongClock = uint64_t{1} << 22;
  return std::min(last + kLostElections + by_clock % kTermsOfWrongClock, kMaxTerm);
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
