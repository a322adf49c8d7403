#include "server/cluster/disk_comparison.h"

#include <gtest/gtest.h>

namespace varve::server {
namespace {

TEST(DiskComparisonTest, ASlowPeerCountsOnlyOnceTheStallIsMuchLonger) {
  DiskComparison disks;
  disks.NotePeer(NodeId(2), 2500);
  EXPECT_FALSE(disks.Update(true, 3000));
  EXPECT_TRUE(disks.Update(true, 7500));
  EXPECT_TRUE(disks.faster().contains(NodeId(2)));
  disks.ForgetPeer(NodeId(2));
  EXPECT_TRUE(disks.Update(true, 7600));
  EXPECT_TRUE(disks.faster().empty());
}

TEST(DiskComparisonTest, AFastPeerCountsFromAStallUntilTheLatencyIsLow) {
  DiskComparison disks;
  disks.NotePeer(NodeId(2), 1);
  EXPECT_FALSE(disks.Update(false, 2900));
  EXPECT_TRUE(disks.Update(true, 3000));
  EXPECT_FALSE(disks.Update(false, 4000));
  EXPECT_TRUE(disks.Update(false, 10));
  EXPECT_TRUE(disks.faster().empty());
}

}  // namespace
}  // namespace varve::server
