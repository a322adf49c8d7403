#include "tests/support/sim/sim_scheduler.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <functional>
#include <memory>
#include <set>
#include <string>
#include <vector>

namespace varve {
namespace {

using ::testing::ElementsAre;

// Three executors that post to each other at random; returns who ran, in order.
struct History {
  std::vector<int> order;
  uint64_t hash = 0;
  MonoTime end;
  uint64_t events = 0;
};

History PingPong(uint64_t seed) {
  SimScheduler scheduler(seed);
  std::vector<std::unique_ptr<Executor>> executors;
  for (int i = 0; i < 3; ++i) executors.push_back(scheduler.NewExecutor("e" + std::to_string(i)));
  History run;
  std::function<void(int)> step = [&](int at) {
    run.order.push_back(at);
    if (run.order.size() > 200) return;
    const int next = static_cast<int>(scheduler.random().Below(3));
    executors[next]->Post([&step, next] { step(next); });
    if (scheduler.random().OneIn(3)) {
      const MonoTime when = scheduler.Now() + static_cast<Nanos>(scheduler.random().Below(50'000));
      executors[at]->RunAt(when, [&step, at] { step(at); });
    }
  };
  for (int i = 0; i < 3; ++i) executors[i]->Post([&step, i] { step(i); });
  EXPECT_TRUE(scheduler.RunUntilIdle());
  run.hash = scheduler.trace_hash();
  run.end = scheduler.Now();
  run.events = scheduler.events_run();
  return run;
}

TEST(SimSchedulerTest, EqualSeedsRunAlikeAndOthersDiffer) {
  std::set<uint64_t> hashes;
  for (uint64_t seed = 1; seed <= 20; ++seed) {
    SCOPED_TRACE(testing::Message() << "seed " << seed);
    const History first = PingPong(seed);
    const History second = PingPong(seed);
    EXPECT_EQ(first.order, second.order);
    EXPECT_EQ(first.hash, second.hash);
    EXPECT_EQ(first.end, second.end);
    EXPECT_EQ(first.events, first.order.size());
    hashes.insert(first.hash);
  }
  EXPECT_EQ(hashes.size(), 20U);
}

// Pins the hash: a change here means that saved seeds replay differently.
TEST(SimSchedulerTest, TheHashIsTheSameOnEveryBuild) {
  EXPECT_EQ(PingPong(1).hash, 637630306065095739U);
}

TEST(SimSchedulerTest, SeedsInterleaveExecutorsDifferentlyButKeepEachOnesOrder) {
  std::set<std::string> interleavings;
  for (uint64_t seed = 1; seed <= 50; ++seed) {
    SimScheduler scheduler(seed);
    const auto a = scheduler.NewExecutor("a");
    const auto b = scheduler.NewExecutor("b");
    std::string ran;
    for (const char c : {'1', '2', '3'}) {
      a->Post([&ran, c] { ran += c; });
      b->Post([&ran, c] { ran += static_cast<char>(c - '1' + 'x'); });
    }
    EXPECT_TRUE(scheduler.RunUntilIdle());
    std::string of_a;
    std::string of_b;
    for (const char c : ran) (c < 'x' ? of_a : of_b) += c;
    EXPECT_EQ(of_a, "123") << "seed " << seed;
    EXPECT_EQ(of_b, "xyz") << "seed " << seed;
    interleavings.insert(ran);
  }
  EXPECT_GE(interleavings.size(), 5U);
}

TEST(SimSchedulerTest, TimeMovesOnlyWithEvents) {
  SimScheduler scheduler(1);
  const auto executor = scheduler.NewExecutor("e");
  const MonoTime start = scheduler.clock().Now();
  MonoTime ran_at;
  executor->RunAt(start + 5 * kSecond, [&] { ran_at = scheduler.clock().Now(); });
  EXPECT_EQ(scheduler.clock().Now(), start);
  EXPECT_TRUE(scheduler.RunOne());
  EXPECT_EQ(ran_at, start + 5 * kSecond);
  EXPECT_FALSE(scheduler.RunOne());
  EXPECT_EQ(scheduler.clock().Now(), ran_at);
}

TEST(SimSchedulerTest, RunForRunsWhatIsDueAndAdvancesToItsEnd) {
  SimScheduler scheduler(1);
  const auto executor = scheduler.NewExecutor("e");
  const MonoTime start = scheduler.Now();
  std::vector<int> ran;
  executor->RunAt(start + kSecond, [&] { ran.push_back(1); });
  executor->RunAt(start + kSecond + 1, [&] { ran.push_back(2); });
  scheduler.RunFor(kSecond);
  EXPECT_THAT(ran, ElementsAre(1));
  EXPECT_EQ(scheduler.Now(), start + kSecond);
  scheduler.RunFor(kSecond);
  EXPECT_THAT(ran, ElementsAre(1, 2));
  EXPECT_EQ(scheduler.Now(), start + 2 * kSecond);
}

TEST(SimSchedulerTest, RunUntilStopsRightAfterTheEventThatFulfils) {
  SimScheduler scheduler(1);
  const auto executor = scheduler.NewExecutor("e");
  int ran = 0;
  for (int i = 0; i < 5; ++i) executor->Post([&] { ++ran; });
  EXPECT_TRUE(scheduler.RunUntil([&] { return ran == 2; }));
  EXPECT_EQ(ran, 2);
  EXPECT_EQ(scheduler.events_waiting(), 3U);
  EXPECT_TRUE(scheduler.RunUntil([] { return true; })) << "asked before the first event";
  EXPECT_EQ(ran, 2);
  EXPECT_FALSE(scheduler.RunUntil([] { return false; }));
  EXPECT_EQ(ran, 5);
}

TEST(SimSchedulerTest, LimitsEndWhatWouldRunForEver) {
  SimScheduler scheduler(1);
  const auto executor = scheduler.NewExecutor("e");
  std::function<void()> tick = [&] { executor->Post([&] { tick(); }); };
  tick();
  EXPECT_FALSE(scheduler.RunUntilIdle(kMillisecond));
  EXPECT_FALSE(scheduler.RunUntil([] { return false; }, kMillisecond));
}

TEST(SimSchedulerTest, TheWallClockStepsWithoutTime) {
  SimScheduler scheduler(1, {.start_wall = WallTime{1000}});
  const MonoTime start = scheduler.Now();
  EXPECT_EQ(scheduler.clock().Wall(), WallTime{1000});
  scheduler.RunFor(7 * kMillisecond);
  EXPECT_EQ(scheduler.clock().Wall(), WallTime{1007});
  scheduler.StepWall(-500);
  EXPECT_EQ(scheduler.clock().Wall(), WallTime{507});
  scheduler.SetWall(WallTime{99});
  EXPECT_EQ(scheduler.clock().Wall(), WallTime{99});
  EXPECT_EQ(scheduler.Now(), start + 7 * kMillisecond);
}

TEST(SimSchedulerTest, DestroyingAnExecutorLeavesTheOthersAlone) {
  SimScheduler scheduler(1);
  auto dies = scheduler.NewExecutor("dies");
  const auto lives = scheduler.NewExecutor("lives");
  int ran = 0;
  for (int i = 0; i < 3; ++i) {
    dies->Post([] { ADD_FAILURE() << "ran"; });
    lives->Post([&] { ++ran; });
    dies->RunAt(scheduler.Now() + i, [] { ADD_FAILURE() << "ran"; });
    lives->RunAt(scheduler.Now() + i, [&] { ++ran; });
  }
  dies.reset();
  EXPECT_EQ(scheduler.events_waiting(), 6U);
  EXPECT_TRUE(scheduler.RunUntilIdle());
  EXPECT_EQ(ran, 6);
}

TEST(SimSchedulerTest, ATimerBelongsToItsExecutor) {
  SimScheduler scheduler(1);
  const auto a = scheduler.NewExecutor("a");
  const auto b = scheduler.NewExecutor("b");
  const TimerId timer = a->RunAt(scheduler.Now(), [] {});
  EXPECT_FALSE(b->Cancel(timer));
  EXPECT_TRUE(a->Cancel(timer));
}

TEST(SimSchedulerTest, TraceChangesTheHashByTagValueAndOrder) {
  const auto hash_of = [](const std::vector<std::pair<std::string, uint64_t>>& traced) {
    SimScheduler scheduler(1);
    for (const auto& [tag, value] : traced) scheduler.Trace(tag, value);
    return scheduler.trace_hash();
  };
  const std::set<uint64_t> hashes = {
      hash_of({}),         hash_of({{"a", 1}}),           hash_of({{"a", 2}}),
      hash_of({{"b", 1}}), hash_of({{"a", 1}, {"b", 1}}), hash_of({{"b", 1}, {"a", 1}})};
  EXPECT_EQ(hashes.size(), 6U);
}

TEST(SimSchedulerTest, TheObserverSeesEventsAndTraces) {
  SimScheduler scheduler(1);
  const auto executor = scheduler.NewExecutor("shard0");
  std::vector<std::string> seen;
  scheduler.ObserveTrace([&](MonoTime, std::string_view tag, uint64_t value) {
    seen.push_back(std::string(tag) + " " + std::to_string(value));
  });
  executor->Post([&] { scheduler.Trace("request", 7); });
  executor->RunAt(scheduler.Now() + kSecond, [] {});
  EXPECT_TRUE(scheduler.RunUntilIdle());
  EXPECT_THAT(seen, ElementsAre("shard0 0", "request 7", "shard0 1"));
}

TEST(SimSchedulerTest, RefusesToBeDrivenFromWithinAnEvent) {
  SimScheduler scheduler(1);
  const auto executor = scheduler.NewExecutor("e");
  executor->Post([&] { scheduler.RunOne(); });
  executor->Post([] {});
  EXPECT_DEATH(scheduler.RunUntilIdle(), "from within an event");
}

// A call that blocks holds up its own executor alone.
TEST(SimScheduler, AStalledExecutorStandsStillWhileOthersRun) {
  SimScheduler scheduler(1);
  const auto blocked = scheduler.NewExecutor("blocked");
  const auto other = scheduler.NewExecutor("other");
  const MonoTime begin = scheduler.Now();
  std::vector<std::string> order;
  blocked->RunAt(begin + 2 * kSecond, [&] { order.push_back("timer of the blocked"); });
  other->RunAt(begin + 3 * kSecond, [&] { order.push_back("timer of the other"); });
  blocked->Post([&] {
    blocked->Post([&] { order.push_back("next task"); });
    scheduler.Stall(5 * kSecond);
    EXPECT_TRUE(blocked->InExecutor());
    EXPECT_GE(scheduler.Now() - begin, 5 * kSecond);
    order.push_back("returned");
  });
  EXPECT_TRUE(scheduler.RunUntilIdle());
  EXPECT_EQ(order, (std::vector<std::string>{"timer of the other", "returned", "next task",
                                             "timer of the blocked"}));
}

}  // namespace
}  // namespace varve
