#include <gtest/gtest.h>

#include <map>

#include "server/cluster/new_history.h"

namespace varve::server {
namespace {

TEST(RestoredEndsTest, ManyPartitionsAreSummarised) {
  const std::map<PartitionId, Offset> ends = {{PartitionId(0), Offset(9)},
                                              {PartitionId(1), Offset(4)}};
  EXPECT_EQ(DescribeEnds("t", ends, 0, /*most_listed=*/2),
            "t: partition 0 ends at offset 9; partition 1 ends at offset 4; new records follow "
            "without a gap");
  EXPECT_EQ(
      DescribeEnds("t", ends, 7, /*most_listed=*/1),
      "t: its 2 partitions end at offsets from 4 to 9; new records follow a gap of 7 offsets");
}

}  // namespace
}  // namespace varve::server
