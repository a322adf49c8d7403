#include "common/env/await.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <functional>

#include "tests/support/sim/sim_scheduler.h"

namespace varve {
namespace {

class AwaitTest : public testing::Test {
 protected:
  // Keeps the callback in `answer_`.
  Async<int> Ask(bool posts, std::optional<MonoTime> deadline = std::nullopt) {
    const Future<int> result(*home_);
    answer_ = result.InlineSetter();
    if (posts) answer_ = result.Setter();
    if (deadline) result.SetAt(*deadline, -1);
    co_return co_await result;
  }
  // Takes i + 1 seconds, and fails for the indexes 1 and 2.
  AsyncStatus SlowStep(size_t i) {
    begun_.push_back(i);
    co_await SleepUntil(*home_, scheduler_.Now() + static_cast<Nanos>(i + 1) * kSecond);
    co_return i == 1 || i == 2 ? absl::InternalError(std::to_string(i)) : absl::OkStatus();
  }
  Async<void> Hold(std::shared_ptr<int> held, Nanos span) {
    co_await SleepUntil(*home_, scheduler_.Now() + span);
    ++*held;
  }
  static AsyncStatus CountStep(size_t* count) {
    ++*count;
    co_return absl::OkStatus();
  }

  SimScheduler scheduler_{1};
  const std::unique_ptr<Executor> home_ = scheduler_.NewExecutor("home");
  std::function<void(int)> answer_;
  std::vector<size_t> begun_;
};

TEST_F(AwaitTest, OnlyTheInlineSetterResumesWithinItsCall) {
  const Async<int> direct = Ask(/*posts=*/false);
  answer_(1);
  ASSERT_FALSE(direct.running());
  EXPECT_EQ(direct.Take(), 1);

  const Async<int> posted = Ask(/*posts=*/true);
  answer_(2);
  answer_(3);
  EXPECT_TRUE(posted.running());
  scheduler_.RunFor(3600 * kSecond);
  ASSERT_FALSE(posted.running());
  EXPECT_EQ(posted.Take(), 2);
}

TEST_F(AwaitTest, AFutureWaitsForeverUnlessItHasADeadline) {
  const Async<int> patient = Ask(/*posts=*/true);
  const Async<int> limited = Ask(/*posts=*/true, scheduler_.Now() + kSecond);
  scheduler_.RunFor(3600 * kSecond);
  EXPECT_TRUE(patient.running());
  ASSERT_FALSE(limited.running());
  EXPECT_EQ(limited.Take(), -1);
}

TEST_F(AwaitTest, AScopeDeliversResultsUntilItIsDestroyed) {
  std::vector<int> results;
  const auto note = [&](int result) { results.push_back(result); };
  auto scope = std::make_unique<AsyncScope>();
  scope->Start(Ask(/*posts=*/true), [&](int result) {
    note(result);
    scope->Start(Ask(/*posts=*/true, scheduler_.Now() + 5 * kSecond), note);
  });
  answer_(1);
  scheduler_.RunFor(kSecond);
  answer_(2);
  scope.reset();
  scheduler_.RunFor(10 * kSecond);
  EXPECT_THAT(results, testing::ElementsAre(1));
}

TEST_F(AwaitTest, AScopeFreesEndedWorkAtTheNextStartAndKeepsTheRest) {
  const auto brief = std::make_shared<int>();
  const auto lasting = std::make_shared<int>();
  AsyncScope scope;
  scope.Start(Hold(lasting, 10 * kSecond));
  scope.Start(Hold(brief, kSecond));
  scheduler_.RunFor(2 * kSecond);
  scope.Start(Hold(lasting, 10 * kSecond));
  EXPECT_EQ(*brief, 1);
  EXPECT_EQ(brief.use_count(), 1);
  EXPECT_EQ(lasting.use_count(), 3);
}

TEST_F(AwaitTest, ALoopStopsAtTheFirstErrorAndAwaitsTheStepsUnderWay) {
  const AsyncStatus loop = ForEachIndex(10, 2, [this](size_t i) { return SlowStep(i); });
  EXPECT_THAT(begun_, testing::ElementsAre(0, 1));
  scheduler_.RunFor(3 * kSecond);
  EXPECT_TRUE(loop.running());
  scheduler_.RunFor(2 * kSecond);
  ASSERT_FALSE(loop.running());
  EXPECT_EQ(loop.Take(), absl::InternalError("1"));
  EXPECT_THAT(begun_, testing::ElementsAre(0, 1, 2));
}

TEST_F(AwaitTest, StepsThatEndAtOnceDoNotGrowTheStack) {
  size_t count = 0;
  const AsyncStatus loop = ForEachIndex(200'000, 4, [&](size_t) { return CountStep(&count); });
  EXPECT_FALSE(loop.running());
  EXPECT_EQ(count, 200'000);
}

}  // namespace
}  // namespace varve
