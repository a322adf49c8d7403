#include "server/cluster/condition_events.h"

#include <gtest/gtest.h>

#include "tests/support/recorded_events.h"
#include "tests/support/sim/sim_scheduler.h"

namespace varve::server {
namespace {

TEST(ConditionEvents, ReportsTheBeginningAndTheEndOnce) {
  SimScheduler scheduler(1);
  RecordedEvents events;
  const ClusterView view(events);
  ConditionEvents conditions(view, scheduler.clock());
  Condition lag{ConditionCode::kCatchingUp, kSecond, "10 entries", NodeId{2}, kFirstTopicGroup};
  conditions.Update({lag, lag});
  scheduler.RunFor(5 * kSecond);
  lag.cause = "5 entries";
  conditions.Update({lag});
  ASSERT_EQ(events.Named("condition_began").size(), 1u);
  EXPECT_EQ(events.Named("condition_began")[0].details.at(0).value, "10 entries");
  EXPECT_TRUE(events.Named("condition_ended").empty());
  conditions.Update({});
  conditions.Update({});
  ASSERT_EQ(events.Named("condition_ended").size(), 1u);
  EXPECT_EQ(events.Named("condition_ended")[0].details.at(0).value, "6000");
}

}  // namespace
}  // namespace varve::server
