// UnusedOffsets: the offset gaps that restores and promotions have left in a log
// (docs/internals/backup.md, "Offset gaps"). A plain value.
#ifndef VARVE_COMMON_LOG_UNUSED_OFFSETS_H_
#define VARVE_COMMON_LOG_UNUSED_OFFSETS_H_

#include <algorithm>
#include <cstdint>
#include <vector>

#include "common/base/types.h"

namespace varve {

// The offsets [from, to).
struct OffsetRange {
  Offset from;
  Offset to;
  bool operator==(const OffsetRange&) const = default;
};

class UnusedOffsets {
 public:
  static constexpr size_t kMaxGaps = 100;  // Beyond this number, the oldest gap is forgotten.

  // Ignores a gap that is empty or negative, or that overlaps a known one.
  void Add(OffsetRange gap) {
    if (gap.from < Offset{} || gap.to <= gap.from || Count(gap) > 0) return;
    gaps_.insert(std::ranges::upper_bound(gaps_, gap.from, {}, &OffsetRange::from), gap);
    if (gaps_.size() > kMaxGaps) gaps_.erase(gaps_.begin());
  }
  [[nodiscard]] UnusedOffsets Below(Offset end) const {
    UnusedOffsets out;
    for (const OffsetRange& gap : gaps_) out.Add({gap.from, std::min(gap.to, end)});
    return out;
  }
  [[nodiscard]] int64_t Count(OffsetRange within) const {
    int64_t count = 0;
    for (const auto& [from, to] : gaps_)
      count += std::clamp(within.to, from, to) - std::clamp(within.from, from, to);
    return std::max<int64_t>(count, 0);
  }
  // Moves `offset` by so many used offsets, but not beyond 0 or `end`. No gap may exceed `end`.
  [[nodiscard]] Offset Shift(Offset offset, int64_t by, Offset end) const {
    const auto used_below = [this](Offset at) { return at.value() - Count({Offset{}, at}); };
    const int64_t used = used_below(offset);
    Offset moved(used + std::clamp(by, -used, used_below(end) - used));
    for (const auto& [from, to] : gaps_)
      if (moved >= from) moved = moved + (to - from);
    return moved;
  }

  [[nodiscard]] const std::vector<OffsetRange>& gaps() const { return gaps_; }
  [[nodiscard]] Offset end() const { return gaps_.empty() ? Offset{} : gaps_.back().to; }
  bool operator==(const UnusedOffsets&) const = default;

 private:
  std::vector<OffsetRange> gaps_;  // ascending and disjoint
};

}  // namespace varve

#endif  // VARVE_COMMON_LOG_UNUSED_OFFSETS_H_
