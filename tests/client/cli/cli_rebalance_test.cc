// What `varve perf rebalance` makes of what its members hear, and how it is reported.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <nlohmann/json.hpp>

#include "client/perf/perf_rebalance_watch.h"
#include "client/perf/perf_report.h"

namespace varve::cli {
namespace {

using std::chrono::milliseconds;

// Four partitions, of which members 0 and 1 have two each; every one had a record at 100 ms.
class RebalanceWatchTest : public testing::Test {
 protected:
  using Partitions = RebalanceWatch::Partitions;

  RebalanceWatchTest() {
    watch_.Assigned(0, {{"t", 0}, {"t", 1}}, At(0));
    watch_.Assigned(1, {{"t", 2}, {"t", 3}}, At(0));
    for (uint32_t partition = 0; partition < 4; ++partition)
      watch_.Delivered(partition / 2, partition, At(100));
  }
  static RebalanceWatch::Time At(int64_t ms) { return RebalanceWatch::Time(milliseconds(ms)); }
  static double Ms(uint64_t nanoseconds) { return static_cast<double>(nanoseconds) / 1e6; }

  RebalanceWatch watch_{4};
};

TEST_F(RebalanceWatchTest, TellsWhatMovesFromWhatStays) {
  watch_.Begin();
  watch_.Taken(1, {{"t", 3}}, At(150));
  watch_.Assigned(2, {{"t", 3}}, At(400));
  watch_.Delivered(2, 3, At(450));
  for (uint32_t partition = 0; partition < 3; ++partition)
    watch_.Delivered(partition / 2, partition, At(200));
  const RebalanceFigures figures = watch_.End(2, At(460));
  EXPECT_EQ(figures.staying.count(), 3u);
  EXPECT_EQ(Ms(figures.staying.max()), 260) << "the gap that still lasts counts";
  EXPECT_EQ(figures.moved.count(), 1u);
  EXPECT_EQ(Ms(figures.moved.max()), 350) << "from a record to the next, whoever got them";
  EXPECT_EQ(Ms(figures.handover.max()), 300);
  EXPECT_EQ(figures.needless, 0u);
}

TEST_F(RebalanceWatchTest, ARevocationWithoutNeedIsSeenThoughThePartitionComesBack) {
  watch_.Begin();
  watch_.Taken(0, {{"t", 1}}, At(110));
  watch_.Assigned(0, {{"t", 1}}, At(120));
  watch_.Taken(1, {{"t", 0}}, At(130));  // never was its own
  const RebalanceFigures figures = watch_.End(2, At(200));
  EXPECT_EQ(figures.staying.count(), 4u);
  EXPECT_EQ(figures.needless, 1u);
  watch_.Begin();
  EXPECT_EQ(watch_.End(std::nullopt, At(200)).needless, 0u) << "that was in the period before";
}

TEST_F(RebalanceWatchTest, ARecordUnderWayToAMemberThatGoesEndsNoHandover) {
  watch_.Begin();
  watch_.Gone(1, At(200));
  watch_.Delivered(1, 2, At(201));
  watch_.Assigned(0, {{"t", 2}, {"t", 3}}, At(300));
  watch_.Delivered(0, 2, At(500));
  watch_.Delivered(0, 3, At(500));
  const RebalanceFigures figures = watch_.End(1, At(500));
  EXPECT_EQ(figures.handover.count(), 2u);
  EXPECT_EQ(Ms(figures.handover.Percentile(1)), 300);
  EXPECT_EQ(Ms(figures.handover.max()), 300);
}

TEST_F(RebalanceWatchTest, HasSettledWhenAllIsSharedEvenlyAndReadAndQuiet) {
  EXPECT_FALSE(watch_.Settled(2, At(900))) << "too soon";
  EXPECT_TRUE(watch_.Settled(2, At(1100)));
  EXPECT_FALSE(watch_.Settled(3, At(1100))) << "one has nothing";
  watch_.Taken(1, {{"t", 3}}, At(2000));
  EXPECT_FALSE(watch_.Settled(2, At(9000))) << "nobody's";
  watch_.Assigned(0, {{"t", 3}}, At(2000));
  EXPECT_FALSE(watch_.Settled(2, At(9000))) << "no record since";
  watch_.Delivered(0, 3, At(2000));
  EXPECT_FALSE(watch_.Settled(2, At(9000))) << "three and one";
  watch_.Taken(0, {{"t", 0}}, At(2000));
  watch_.Assigned(1, {{"t", 0}}, At(2000));
  watch_.Delivered(1, 0, At(2000));
  EXPECT_TRUE(watch_.Settled(2, At(9000)));
}

TEST(PerfReportTest, SeveralLatenciesHaveTheirNames) {
  PerfReport report;
  report.benchmark = "rebalance";
  report.latency_meaning = "of a test";
  report.latencies.resize(2);
  report.latencies[0].first = "calm";
  report.latencies[1].first = "join_moved";
  report.latencies[1].second.Record(250'000'000);
  const auto latency =
      nlohmann::json::parse(RenderPerfReport(report, OutputFormat::kJson, false))["latency_us"];
  EXPECT_EQ(latency["meaning"], "of a test");
  EXPECT_EQ(latency["calm"]["count"], 0);
  EXPECT_EQ(latency["join_moved"]["max"], 250'000.0);
  EXPECT_FALSE(latency.contains("max"));
  EXPECT_THAT(RenderPerfReport(report, OutputFormat::kTable, false),
              testing::HasSubstr("join moved      1"));
}

}  // namespace
}  // namespace varve::cli
