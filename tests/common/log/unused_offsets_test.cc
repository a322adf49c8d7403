#include "common/log/unused_offsets.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <cstdint>
#include <vector>

namespace varve::unused_offsets_test {

OffsetRange Range(int64_t from, int64_t to) { return {Offset(from), Offset(to)}; }

TEST(UnusedOffsetsTest, KeepsDisjointGapsInOrderUpToItsLimit) {
  UnusedOffsets unused;
  for (const OffsetRange gap : {Range(20, 30), Range(5, 10), Range(10, 12), Range(29, 40),
                                Range(0, 50), Range(60, 60), Range(70, 60), Range(INT64_MIN, 1)})
    unused.Add(gap);
  EXPECT_EQ(unused.gaps(), (std::vector{Range(5, 10), Range(10, 12), Range(20, 30)}));
  EXPECT_EQ(unused.end(), Offset(30));
  EXPECT_EQ(unused.Below(Offset(11)).gaps(), (std::vector{Range(5, 10), Range(10, 11)}));
  EXPECT_EQ(unused.Below(Offset(5)), UnusedOffsets());
  for (int64_t from = 100; from < 198; ++from) unused.Add(Range(from, from + 1));
  EXPECT_EQ(unused.gaps().size(), UnusedOffsets::kMaxGaps);
  EXPECT_EQ(unused.gaps().front(), Range(10, 12));
}

// Each bit of `mask` makes one offset of a short log unused.
TEST(UnusedOffsetsTest, CountsAndShiftsLikeAListOfTheUsedOffsets) {
  constexpr int64_t kEnd = 6;
  for (int mask = 0; mask < 1 << kEnd; ++mask) {
    UnusedOffsets unused;
    std::vector<int64_t> used;
    for (int64_t at = 0; at <= kEnd; ++at)
      (mask >> at & 1) != 0 ? unused.Add(Range(at, at + 1)) : used.push_back(at);
    for (int64_t at = 0; at <= kEnd; ++at) {
      const int64_t before = std::ranges::lower_bound(used, at) - used.begin();
      EXPECT_EQ(unused.Count(Range(0, at)), at - before);
      EXPECT_EQ(unused.Count(Range(at, 0)), 0);
      for (int64_t by = -kEnd; by <= kEnd; ++by)
        ASSERT_EQ(unused.Shift(Offset(at), by, Offset(kEnd)).value(),
                  used[std::clamp<int64_t>(before + by, 0, std::ssize(used) - 1)])
            << mask << ": " << at << " by " << by;
      EXPECT_EQ(unused.Shift(Offset(at), INT64_MAX, Offset(kEnd)), Offset(kEnd));
      EXPECT_EQ(unused.Shift(Offset(at), INT64_MIN, Offset(kEnd)), Offset(used.front()));
    }
  }
}

}  // namespace varve::unused_offsets_test
