// The recovery number names the latest recovery of a cluster from the loss of its majority.
// docs/internals/recovery.md, "A lost majority".
#ifndef VARVE_STORAGE_RECOVERY_NUMBER_H_
#define VARVE_STORAGE_RECOVERY_NUMBER_H_

#include <algorithm>
#include <cstdint>

#include "common/base/types.h"

namespace varve::storage {

enum class RecoveryKind : uint8_t {
  kExclusive = 0,     // every replica of one directory was forced, so no other may return
  kOnlySurvivor = 1,  // only the metadata was forced, and the controller recovers the partitions
  kLostBrokers = 2,   // only the metadata was forced, and the operator recovers the partitions
};

// From its highest bits down, a number holds the end of the metadata log, 16 bits of the node id,
// and the kind. So two survivors that recover by themselves get different numbers, and the one with
// the longer log prevails. Releases up to 0.3.0 counted from 1.
inline constexpr int kRecoveryIndexShift = 18;

inline RecoveryKind KindOfRecovery(uint64_t number) {
  return number >> kRecoveryIndexShift == 0 ? RecoveryKind::kExclusive
                                            : static_cast<RecoveryKind>(number & 3);
}

inline uint64_t NextRecoveryNumber(uint64_t previous, RecoveryKind kind, Index metadata_end,
                                   NodeId node) {
  const uint64_t previous_index = previous >> kRecoveryIndexShift;
  if (kind == RecoveryKind::kExclusive && previous_index == 0) return previous + 1;
  const uint64_t index = std::max<uint64_t>(previous_index + 1, metadata_end.value());
  return index << kRecoveryIndexShift | uint64_t{node.value() & 0xffff} << 2 |
         static_cast<uint64_t>(kind);
}

}  // namespace varve::storage

#endif  // VARVE_STORAGE_RECOVERY_NUMBER_H_
