#include "storage/disk/io_pool.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <latch>
#include <memory>
#include <vector>

#include "tests/support/sim/sim_scheduler.h"

namespace varve::storage {
namespace {

using ::testing::Each;
using ::testing::ElementsAre;

class IoPoolTest : public ::testing::Test {
 protected:
  // Stands for a call that blocks for `span`.
  void Block(Nanos span) {
    most_at_once = std::max(most_at_once, ++running);
    scheduler.Stall(span);
    --running;
  }

  SimScheduler scheduler{1};
  const std::unique_ptr<Executor> caller = scheduler.NewExecutor("caller");
  const std::unique_ptr<Executor> first = scheduler.NewExecutor("first");
  const std::unique_ptr<Executor> second = scheduler.NewExecutor("second");
  const std::shared_ptr<IoPool> pool =
      std::make_shared<IoPool>(std::vector{first.get(), second.get()});
  int running = 0;
  int most_at_once = 0;
};

TEST_F(IoPoolTest, ASlowTaskHoldsBackOnlyThoseWithItsKey) {
  const IoPool::Key key{GroupId{1}, Offset(5)};
  std::vector<int> ended;
  pool->Post(
      [&] {
        Block(kSecond);
        ended.push_back(0);
      },
      key);
  pool->Post([&] { ended.push_back(1); }, key);
  pool->Post([&] { ended.push_back(2); }, IoPool::Key{GroupId{1}, Offset(6)});
  pool->Post([&] { ended.push_back(3); });
  scheduler.RunUntilIdle();
  EXPECT_THAT(ended, ElementsAre(2, 3, 0, 1));
}

TEST_F(IoPoolTest, ForEachMakesEveryCallOnceAndStaysWithinItsWidth) {
  for (const int width : {1, 2, 3, 9}) {
    std::vector<int> calls(7);
    most_at_once = 0;
    caller->Post([&] {
      pool->ForEach(calls.size(), width, [&](size_t index) {
        Block(kSecond);
        ++calls[index];
      });
      EXPECT_THAT(calls, Each(1));
    });
    scheduler.RunUntilIdle();
    EXPECT_EQ(most_at_once, std::min(width, 3));
  }
}

TEST_F(IoPoolTest, ForEachDoesNotWaitForExecutorsThatAreBusy) {
  SimScheduler::Freeze(*first);
  SimScheduler::Freeze(*second);
  int calls = 0;
  pool->ForEach(5, 5, [&](size_t) { ++calls; });
  EXPECT_EQ(calls, 5);
  SimScheduler::Thaw(*first);
  SimScheduler::Thaw(*second);
  scheduler.RunUntilIdle();
  EXPECT_EQ(calls, 5);
}

TEST_F(IoPoolTest, DetachDropsWhatWaitsForAnExecutor) {
  int ran = 0;
  for (int i = 0; i < 5; ++i) pool->Post([&] { ++ran; });
  pool->Detach();
  pool->Post([&] { ++ran; });
  scheduler.RunUntilIdle();
  EXPECT_EQ(ran, 2);
}

// Each call waits for the other two, so the test ends only if they overlap.
TEST(IoPoolThreads, ForEachReturnsAfterTheCallsOfOtherThreads) {
  const auto first = ThreadExecutor("first");
  const auto second = ThreadExecutor("second");
  const auto pool = std::make_shared<IoPool>(std::vector{first.get(), second.get()});
  for (int round = 0; round < 100; ++round) {
    std::latch all_begun(3);
    std::vector<int> calls(3);
    pool->ForEach(3, 3, [&](size_t index) {
      all_begun.arrive_and_wait();
      ++calls[index];
    });
    ASSERT_THAT(calls, Each(1));
  }
  pool->Detach();
}

}  // namespace
}  // namespace varve::storage
