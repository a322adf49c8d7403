#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <nlohmann/json.hpp>

#include "client/cli/cluster/rebalance_output.h"

namespace varve::cli {
namespace {

RebalanceStatus QuarterCopied() {
  constexpr uint64_t kGiB = uint64_t{1} << 30;
  RebalanceStatus progress{.running = true, .active_moves = 1, .planned_moves = 2};
  progress.brokers.push_back({.node = 1,
                              .state = "live",
                              .disk_total_bytes = 100 * kGiB,
                              .disk_used_bytes = 80 * kGiB,
                              .planned_disk_used_bytes = 60 * kGiB,
                              .leader_bytes_per_second = 2048});
  progress.moves.push_back({{"orders", 3}, {1}, {2}, "disk", true, 2 * kGiB, kGiB});
  progress.copied_bytes = kGiB;
  progress.remaining_bytes = 3 * kGiB;
  progress.remaining_seconds = 180;
  return progress;
}

TEST(RebalanceOutputTest, ShowsBytesDisksAndTheEstimate) {
  const std::string table = RenderRebalance(QuarterCopied(), 50, OutputFormat::kTable, false);
  EXPECT_THAT(table, testing::ContainsRegex("100 GiB +80 % +60 % +2.0+ KiB/s"));
  EXPECT_THAT(table, testing::ContainsRegex("disk +moving +2.0+ GiB +1.0+ GiB"));
  EXPECT_THAT(table, testing::ContainsRegex("1.0+ GiB of 4.0+ GiB copied, about 3 min left"));
  const auto json =
      nlohmann::json::parse(RenderRebalance(QuarterCopied(), 50, OutputFormat::kJson, false));
  EXPECT_EQ(json["remaining_seconds"], 180);
  EXPECT_EQ(json["moves"][0]["copied_bytes"], json["copied_bytes"]);
  EXPECT_EQ(json["brokers"][0]["leader_bytes_per_second"], 2048);
}

TEST(RebalanceOutputTest, AControllerWithoutSizesGetsNoByteCounts) {
  RebalanceStatus progress;
  progress.active_moves = 2;
  EXPECT_EQ(RebalanceProgressText(progress), "2 partitions are moving, and 0 are waiting");
}

TEST(RebalanceOutputTest, APauseAndALackOfSpaceAreObstacles) {
  RebalanceStatus progress;
  EXPECT_TRUE(RebalanceObstacle(progress).ok());
  progress.waiting_repairs = 4;
  EXPECT_EQ(RebalanceObstacle(progress).message(),
            "the repair of 4 partitions waits for disk space");
  EXPECT_EQ(RebalanceProgressText(progress), "no partition can move");
  progress = QuarterCopied();
  progress.paused = true;
  EXPECT_EQ(RebalanceObstacle(progress).message(), "rebalancing is paused");
  EXPECT_THAT(RebalanceBytesText(progress), testing::EndsWith("copied"));
}

TEST(RebalanceObstaclesTest, OnlyABalancedClusterNeedsNoMove) {
  EXPECT_THAT(RenderRebalance({}, 50, OutputFormat::kTable, false),
              testing::HasSubstr("no partition needs to move"));
  EXPECT_THAT(RenderRebalance({.obstacles = {"node 4 is down"}}, 50, OutputFormat::kTable, false),
              testing::HasSubstr("no partition can move\nnode 4 is down\n"));
}

}  // namespace
}  // namespace varve::cli
