#include "server/process/stall_log.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>

#include "tests/support/sim/sim_scheduler.h"

namespace varve::server {
namespace {

using storage::DiskEvent;
using testing::HasSubstr;
using testing::Not;

class StallLogTest : public ::testing::Test {
 protected:
  // What `write` adds to the log of the process.
  template <class Write>
  std::string Logged(Write write) {
    testing::internal::CaptureStderr();
    write();
    return testing::internal::GetCapturedStderr();
  }
  SimScheduler scheduler{1};
  StallLog log{scheduler.clock()};
};

TEST_F(StallLogTest, SaysWhatStoodStillAndForHowLong) {
  const std::string lines = Logged([&] {
    log.OnDisk({DiskEvent::Kind::kBrief, "data", 700 * kMillisecond});
    log.OnDisk({DiskEvent::Kind::kSlow, "data", 3 * kSecond});
    log.OnDisk({DiskEvent::Kind::kOk, "data", 4 * kSecond});
    log.OnThread({size_t{2}, 900 * kMillisecond});
    log.OnThread({std::nullopt, 600 * kMillisecond});
    log.OnThread({size_t{8}, 800 * kMillisecond, true});
  });
  for (const char* end : {"directory=data stalled_ms=700\n", "directory=data waiting_ms=3000\n",
                          "directory=data stalled_ms=4000\n", "thread=shard-2 stalled_ms=900\n",
                          "thread=peers stalled_ms=600\n", "thread=metadata stalled_ms=800\n"})
    EXPECT_THAT(lines, HasSubstr(end));
}

TEST_F(StallLogTest, AMachineThatStallsAllTheTimeDoesNotFillTheLog) {
  const auto stall = [&] { log.OnThread({size_t{0}, kSecond}); };
  const std::string burst = Logged([&] {
    for (int i = 0; i < StallLog::kBurst + 7; ++i) stall();
  });
  EXPECT_EQ(std::count(burst.begin(), burst.end(), '\n'), StallLog::kBurst);
  EXPECT_THAT(burst, Not(HasSubstr("left_out")));
  scheduler.RunFor(StallLog::kInterval);
  const std::string later = Logged([&] {
    stall();
    stall();
  });
  EXPECT_EQ(std::count(later.begin(), later.end(), '\n'), 1);
  EXPECT_THAT(later, HasSubstr("stalled_ms=1000 left_out=7\n"));
}

}  // namespace
}  // namespace varve::server
