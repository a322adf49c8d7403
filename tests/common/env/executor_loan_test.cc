#include "common/env/executor_loan.h"

#include <gtest/gtest.h>

#include <functional>
#include <future>
#include <thread>

#include "common/env/executor_cpu.h"

namespace varve {
namespace {

// The executor's thread needs a moment to fall asleep.
void RunUnderLoan(Executor& executor, const std::function<void()>& work) {
  for (;; std::this_thread::yield()) {
    const ExecutorLoan loan(executor);
    if (loan.granted()) return work();
  }
}

TEST(ExecutorLoanTest, TasksAndTimersOfALoanRunAfterItOnTheExecutorsThread) {
  for (const bool timer : {false, true}) {
    std::promise<std::thread::id> ran_on;
    bool work_ended = false;
    const auto task = [&] {
      EXPECT_TRUE(work_ended);
      ran_on.set_value(std::this_thread::get_id());
    };
    const auto executor = ThreadExecutor("lender");
    RunUnderLoan(*executor, [&] {
      EXPECT_TRUE(executor->InExecutor());
      if (timer) executor->RunAt(RealClock().Now(), task);
      if (!timer) executor->Post(task);
      std::this_thread::yield();
      work_ended = true;
    });
    EXPECT_FALSE(executor->InExecutor());
    EXPECT_NE(ran_on.get_future().get(), std::this_thread::get_id());
  }
}

TEST(ExecutorLoanTest, TheCpuTimeOfAnExecutorDoesNotFallWhenAnotherThreadReadsIt) {
  const auto executor = ThreadExecutor("lender");
  std::promise<Nanos> worked;
  executor->Post([&] {
    while (CurrentExecutorCpuTime() < 20 * kMillisecond) std::this_thread::yield();
    worked.set_value(CurrentExecutorCpuTime());
  });
  const Nanos own = worked.get_future().get();
  std::thread([&] {
    RunUnderLoan(*executor, [&] { EXPECT_GE(CurrentExecutorCpuTime(), own); });
  }).join();
}

TEST(ExecutorLoanTest, NeverOvertakesOrOverlapsAPostedTask) {
  int last = 0;
  const auto executor = ThreadExecutor("lender");
  for (int i = 1; i < 400; i += 2) {
    executor->Post([&last, i] { EXPECT_EQ(++last, i); });
    RunUnderLoan(*executor, [&] { EXPECT_EQ(++last, i + 1); });
  }
}

TEST(ExecutorLoanTest, AfterReturnFindsTheExecutorFree) {
  const auto executor = ThreadExecutor("lender");
  int runs = 0;
  const auto task = [&] {
    EXPECT_FALSE(executor->InExecutor());
    ++runs;
  };
  RunUnderLoan(*executor, [&] { ExecutorLoan::AfterReturn(task); });
  EXPECT_EQ(runs, 1);
  ExecutorLoan::AfterReturn(task);
  EXPECT_EQ(runs, 2);
}

}  // namespace
}  // namespace varve
