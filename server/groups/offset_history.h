// Which history of its partition a committed offset belongs to. docs/internals/groups.md,
// "After a recovery", has the rules. Plain values.
#ifndef VARVE_SERVER_GROUPS_OFFSET_HISTORY_H_
#define VARVE_SERVER_GROUPS_OFFSET_HISTORY_H_

#include <cstdint>

#include "common/base/types.h"

namespace varve::server {

inline constexpr uint32_t kOffsetHistoryFeatureLevel = 13;

// What a coordinator knows of a partition's log without asking its leader.
struct LogHistory {
  // 'varved recover' changes no metadata, and shows only in the terms that it skips.
  static constexpr uint64_t kTermsSkippedByRecovery = 1000;

  // Whether a recovery, a restore or a promotion has come after this leader epoch.
  [[nodiscard]] bool BeganAfter(Term epoch) const {
    return epoch != Term{} && (epoch < first || leader >= epoch + kTermsSkippedByRecovery);
  }
  // Whether that was a recovery, which can lose records that this cluster's consumers have read.
  [[nodiscard]] bool RecoveredAfter(Term epoch) const {
    return BeganAfter(epoch) && (epoch >= first || epoch < recovery);
  }

  Term leader = {};    // 0: no leader of the present history is known
  Term first = {};     // of the latest history that the metadata records
  Term recovery = {};  // the first term after the latest recovery that the metadata records
};

// Values as in varve.state.v1.
enum class OffsetCheck : uint8_t {
  kNone,
  kFormerHistory,   // The offset must not lie beyond the end of `former_epoch`.
  kUnknownHistory,  // It belongs to the former history if it lies beyond the end of the log.
};

struct OffsetHistory {
  Term epoch = {};  // the partition's leader epoch at the commit or the last check; 0: not known
  // From the end of a history until the group has committed records of the next one: the offset's
  // epoch and its value at that end.
  Term former_epoch = {};
  Offset former_offset = {};
  OffsetCheck check = OffsetCheck::kNone;  // No client may continue at the offset before the check.
  bool is_stored = true;                   // Volatile: the log has `epoch`.
  bool operator==(const OffsetHistory&) const = default;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_GROUPS_OFFSET_HISTORY_H_
