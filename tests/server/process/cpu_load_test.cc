#include "server/process/cpu_load.h"

#include <gtest/gtest.h>

namespace varve::server {
namespace {

class CpuLoadTest : public ::testing::Test {
 protected:
  CpuLoadTest() { EXPECT_FALSE(load.CoresAreFull(now)); }

  // One period passes, in which the process uses `own` percent of its four processors.
  bool FullAfter(uint64_t machine, int64_t own = 0) {
    times.machine_busy += machine;
    times.machine_total += 100;
    times.process += 4 * CpuLoad::kPeriod * own / 100;
    now = now + CpuLoad::kPeriod;
    return load.CoresAreFull(now);
  }

  MonoTime now{100 * kSecond};
  CpuTimes times{.machine_busy = 500, .machine_total = 1000};
  int reads = 0;
  CpuLoad load{4, [this] {
                 ++reads;
                 return times;
               }};
};

TEST_F(CpuLoadTest, ABusyMachineStaysFullUntilItsLoadIsMuchLower) {
  EXPECT_FALSE(FullAfter(80));
  EXPECT_TRUE(FullAfter(90));
  EXPECT_TRUE(FullAfter(65));
  EXPECT_FALSE(FullAfter(55));
  EXPECT_FALSE(FullAfter(65));
}

TEST_F(CpuLoadTest, AProcessAtItsQuotaIsFullOnAnIdleMachine) {
  EXPECT_FALSE(FullAfter(5, 70));
  EXPECT_TRUE(FullAfter(5, 95));
}

TEST_F(CpuLoadTest, ItReadsOnceInAPeriod) {
  for (int i = 0; i < 100; ++i) EXPECT_FALSE(load.CoresAreFull(now + i * kMillisecond));
  EXPECT_EQ(reads, 1);
}

TEST(CpuQuotaTest, AProcessThatUsesUpAFractionOfAProcessorIsFull) {
  for (const Nanos quota_ms : {500, 1500, 2500}) {
    CpuTimes times;
    CpuLoad load(static_cast<double>(quota_ms) / 1000, [&] { return times; });
    EXPECT_FALSE(load.CoresAreFull(MonoTime{kSecond}));
    times.process = quota_ms * kMillisecond;
    EXPECT_TRUE(load.CoresAreFull(MonoTime{2 * kSecond})) << quota_ms;
    times.process += quota_ms * kMillisecond / 2;
    EXPECT_FALSE(load.CoresAreFull(MonoTime{3 * kSecond})) << quota_ms;
  }
}

TEST(CpuTimesTest, OnlyTimeThatTheBrokerCannotHaveIsBusy) {
  const CpuTimes times = ParseMachineTimes("cpu  1 2 4 8 16 32 64 128 0 0");
  EXPECT_EQ(times.machine_busy, 1u + 4 + 32 + 64 + 128);
  EXPECT_EQ(times.machine_total, 255u);
  EXPECT_EQ(ParseMachineTimes("").machine_total, 0u);
  EXPECT_GT(ReadCpuTimes().process, 0);
}

}  // namespace
}  // namespace varve::server
