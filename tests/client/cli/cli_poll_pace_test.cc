#include "client/cli/records/poll_pace.h"

#include <gtest/gtest.h>

namespace varve::cli {
namespace {

// The polls that a backlog needs if each record takes this long to print.
size_t PollsOfBacklog(PollPace& pace, size_t records, std::chrono::microseconds each) {
  static PollPace::Clock::time_point now;
  size_t polls = 0;
  for (; records > 0; ++polls) {
    const size_t taken = std::min(records, pace.NextLimit(now));
    pace.OnPolled(taken, now);
    now += each * static_cast<int64_t>(taken);
    records -= taken;
  }
  return polls;
}

TEST(PollPace, GrowsForAQuickOutputAndFallsBackAtOnceForASlowOne) {
  PollPace pace;
  EXPECT_EQ(PollsOfBacklog(pace, 1'000'000, std::chrono::microseconds(1)), 37u);
  EXPECT_EQ(PollsOfBacklog(pace, 32'000 + 5'000, std::chrono::milliseconds(1)), 1u + 10u);
}

TEST(PollPace, SmallPollsProveNothingAboutTheReader) {
  PollPace pace;
  for (int i = 0; i < 100; ++i) pace.OnPolled(std::min<size_t>(3, pace.NextLimit({})), {});
  EXPECT_EQ(pace.NextLimit({}), 500u);
}

}  // namespace
}  // namespace varve::cli
