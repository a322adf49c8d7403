#include "storage/disk/disk_watch.h"

#include <gtest/gtest.h>

#include "common/base/strings.h"
#include "tests/support/sim/sim_scheduler.h"

namespace varve::storage {
namespace {

const char* NameOf(DiskEvent::Kind kind) {
  switch (kind) {
    case DiskEvent::Kind::kSlow:
      return "slow ";
    case DiskEvent::Kind::kOk:
      return "ok ";
    case DiskEvent::Kind::kBrief:
      return "brief ";
  }
  return "";
}

class DiskWatchTest : public ::testing::Test {
 protected:
  DiskWatchTest() { Listen(&heard); }
  void Listen(std::vector<std::string>* into) {
    watch->AddListener([into](const DiskEvent& event) {
      EXPECT_EQ(event.directory, "data");
      into->push_back(StrCat(NameOf(event.kind), event.duration / kMillisecond));
    });
    scheduler.RunFor(kMillisecond);
  }

  SimScheduler scheduler{1};
  std::unique_ptr<Executor> executor = scheduler.NewExecutor("watch");
  std::shared_ptr<DiskWatch> watch =
      std::make_shared<DiskWatch>("data", executor.get(), scheduler.clock(), kSecond);
  std::vector<std::string> heard;
  MonoTime begun;
};

TEST_F(DiskWatchTest, TellsOfAStallWhileItLastsAndOfItsEnd) {
  begun = watch->Begin();
  scheduler.RunFor(999 * kMillisecond);
  EXPECT_EQ(heard, std::vector<std::string>{});
  scheduler.RunFor(2 * kMillisecond);
  EXPECT_EQ(heard, std::vector<std::string>{"slow 1000"});
  scheduler.RunFor(3 * kSecond);
  EXPECT_EQ(heard.size(), 1u);
  EXPECT_TRUE(watch->stats().slow);
  EXPECT_EQ(watch->stats().stalled, 4001 * kMillisecond);
  watch->End(begun);
  scheduler.RunFor(kMillisecond);
  EXPECT_EQ(heard, (std::vector<std::string>{"slow 1000", "ok 4001"}));
  EXPECT_FALSE(watch->stats().slow);
  EXPECT_EQ(watch->stats().stalls, 1u);
  EXPECT_EQ(watch->stats().stalled, 4001 * kMillisecond);
}

TEST_F(DiskWatchTest, OverlappingCallsAreOneStallUntilNoneIsOverdue) {
  begun = watch->Begin();
  scheduler.RunFor(800 * kMillisecond);
  const MonoTime second = watch->Begin();
  scheduler.RunFor(400 * kMillisecond);
  watch->End(watch->Begin());
  scheduler.RunFor(kSecond);
  watch->End(begun);
  scheduler.RunFor(300 * kMillisecond);
  EXPECT_EQ(heard, std::vector<std::string>{"slow 1000"});
  const MonoTime third = watch->Begin();
  watch->End(second);
  scheduler.RunFor(1500 * kMillisecond);
  watch->End(third);
  scheduler.RunFor(kMillisecond);
  EXPECT_EQ(heard, (std::vector<std::string>{"slow 1000", "ok 2500", "slow 1000", "ok 1500"}));
}

TEST_F(DiskWatchTest, ABusyDiskThatAnswersIsNotSlowAndAnIdleOneArmsNothing) {
  for (int i = 0; i < 100; ++i) {
    begun = watch->Begin();
    scheduler.RunFor(490 * kMillisecond);
    EXPECT_LE(scheduler.events_waiting(), 1u);
    watch->End(begun);
  }
  EXPECT_TRUE(scheduler.RunUntilIdle(2 * kSecond));
  EXPECT_EQ(heard, std::vector<std::string>{});
  EXPECT_EQ(watch->stats().stalls, 0u);
  // And the next stall is seen in its time.
  begun = watch->Begin();
  scheduler.RunFor(1001 * kMillisecond);
  EXPECT_EQ(heard, std::vector<std::string>{"slow 1000"});
}

// What may explain an election is known, however short of a reason to act.
TEST_F(DiskWatchTest, StallsOfHalfASecondAreToldAndCountedOnceTheyAreOver) {
  for (const Nanos stall : {499, 500, 999, 1000}) {
    begun = watch->Begin();
    scheduler.RunFor(stall * kMillisecond);
    EXPECT_EQ(watch->stats().slow, stall == 1000);
    watch->End(begun);
    scheduler.RunFor(kMillisecond);
  }
  EXPECT_EQ(heard, (std::vector<std::string>{"brief 500", "brief 999", "slow 1000", "ok 1000"}));
  EXPECT_EQ(watch->stats().notable, 3u);
  EXPECT_EQ(watch->stats().stalls, 1u) << "of stall_after";
}

TEST_F(DiskWatchTest, AFrozenProcessIsNoStallOfTheDisk) {
  for (const bool timer_runs_first : {false, true}) {
    begun = watch->Begin();
    SimScheduler::Freeze(*executor);
    scheduler.RunFor(10 * kSecond);
    EXPECT_EQ(watch->stats().latency_ms, 0u);
    SimScheduler::Thaw(*executor);
    if (timer_runs_first) scheduler.RunFor(10 * kMillisecond);
    watch->End(begun);
    scheduler.RunFor(2 * kSecond);
  }
  EXPECT_EQ(heard, std::vector<std::string>{});
  EXPECT_EQ(watch->stats().notable, 0u);
}

TEST_F(DiskWatchTest, EveryStallIsToldOnceAlsoToWhoComesLate) {
  for (int i = 0; i < 3; ++i) {
    const DiskWatch::Scope watched(watch.get());
    scheduler.RunFor(1500 * kMillisecond);
  }
  begun = watch->Begin();
  scheduler.RunFor(2 * kSecond);
  EXPECT_EQ(heard.size(), 7u);
  EXPECT_EQ(watch->stats().stalls, 4u);
  std::vector<std::string> late;
  Listen(&late);
  ASSERT_EQ(late.size(), 1u);
  EXPECT_TRUE(late[0].starts_with("slow"));
  watch->Detach();
  watch->End(begun);
  scheduler.RunFor(kSecond);
  EXPECT_EQ(late.size(), 1u);
}

}  // namespace
}  // namespace varve::storage
