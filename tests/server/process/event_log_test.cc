#include "server/process/event_log.h"

#include <gtest/gtest.h>

#include "tests/support/sim/sim_scheduler.h"

namespace varve::server {
namespace {

class EventLogTest : public ::testing::Test {
 protected:
  static constexpr EventKind kMoved{"moved", EventLevel::kInfo, "it moved"};
  static constexpr EventKind kOther{"other", EventLevel::kInfo, "something else"};

  void Take(const EventKind& /*kind*/, const std::vector<LogField>& fields) {
    lines.push_back(FormatFields(fields));
    ++reported;
    for (const LogField& field : fields)
      if (field.name == "count") reported += std::stoi(field.value) - 1;
  }

  SimScheduler scheduler{1};
  std::vector<std::string> lines;
  int reported = 0;
  EventLog log{
      scheduler.NewExecutor("log"), scheduler.clock(), 2,
      [this](const EventKind& kind, const std::vector<LogField>& fields) { Take(kind, fields); }};
};

TEST_F(EventLogTest, ASingleEventHasAFieldForEachValue) {
  log.Emit(
      Event(kMoved, "a reason").Broker(NodeId{2}).Topic("t", PartitionId{3}).Detail("term", 7));
  scheduler.RunFor(101 * kMillisecond);
  ASSERT_EQ(lines.size(), 1u);
  EXPECT_TRUE(lines[0].starts_with(
      "event=moved reason=\"a reason\" broker=2 topic=t partition=3 term=7 event_ts=2023-"))
      << lines[0];
  EXPECT_TRUE(scheduler.RunUntilIdle()) << "an idle log has no timer";
}

TEST_F(EventLogTest, OneCauseOf5000TopicsInAMinuteMakesAFewLines) {
  for (int i = 0; i < 5000; ++i) {
    log.Emit(Event(kMoved, "one cause").Topic(StrCat("t", i)));
    scheduler.RunFor(12 * kMillisecond);
  }
  scheduler.RunFor(11 * kSecond);
  EXPECT_EQ(reported, 5000);
  ASSERT_EQ(lines.size(), 6u);
  EXPECT_NE(lines[0].find("subjects=\"topic=t0; topic=t1\""), std::string::npos) << lines[0];
}

TEST_F(EventLogTest, AFloodOfCausesIsCountedAndSparesOtherKinds) {
  for (int i = 0; i < 5000; ++i) log.Emit(Event(kMoved, StrCat("cause ", i)));
  log.Emit(Event(kOther, "rare"));
  log.Flush();
  EXPECT_EQ(reported, 5001);
  ASSERT_EQ(lines.size(), 102u);
  EXPECT_TRUE(lines.back().starts_with("event=other reason=rare "));
}

}  // namespace
}  // namespace varve::server
