#include "server/queues/core/rate_meter.h"

#include <gtest/gtest.h>

namespace varve::server::queues {
namespace {

constexpr int64_t kStartMs = 1'700'000'000'000;

TEST(RateMeterTest, ASteadyLoadHasItsRateAtEveryMomentAndEndsAtZero) {
  RateMeter meter;
  pb::QueueCounters counters;
  int64_t now = kStartMs;
  for (; now < kStartMs + 30'000; now += 10) {
    if (now >= kStartMs + 5'000) {
      ASSERT_DOUBLE_EQ(meter.At(now).published(), 300) << now - kStartMs;
      ASSERT_DOUBLE_EQ(meter.At(now).acknowledged(), 100);
      ASSERT_EQ(meter.At(now).redelivered(), 0);
    }
    counters.set_published(counters.published() + 3);
    counters.set_acknowledged(counters.acknowledged() + 1);
    meter.Note(now, counters);
  }
  EXPECT_DOUBLE_EQ(meter.At(now + 2'500).published(), 200);
  EXPECT_EQ(meter.At(now + 5'000).published(), 0);
}

TEST(RateMeterTest, NeitherRestoredCountsNorAnOldBurstAreARate) {
  RateMeter meter;
  pb::QueueCounters counters;
  counters.set_delivered(1'000'000);
  meter.Reset(counters);
  meter.Note(kStartMs, counters);
  EXPECT_EQ(meter.At(kStartMs).delivered(), 0);
  counters.set_delivered(1'005'000);
  meter.Note(kStartMs, counters);
  EXPECT_EQ(meter.At(kStartMs).delivered(), 1'000);
  counters.set_delivered(1'005'005);
  meter.Note(kStartMs + 60'000, counters);
  EXPECT_EQ(meter.At(kStartMs + 60'000).delivered(), 1);
}

}  // namespace
}  // namespace varve::server::queues
