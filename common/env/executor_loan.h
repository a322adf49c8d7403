// ExecutorLoan: lets a thread do one piece of an idle executor's work instead of waking its thread.
// Implemented in thread_executor.cc.
#ifndef VARVE_COMMON_ENV_EXECUTOR_LOAN_H_
#define VARVE_COMMON_ENV_EXECUTOR_LOAN_H_

#include <memory>
#include <vector>

#include "common/env/executor.h"

namespace varve {

class TaskLoop;

// While a granted loan lives, its thread counts as the executor, and no task of the executor runs.
// Unlike a WakeBatch, a loan never runs posted tasks, so those stay on the executor's own thread.
// The executor's destructor waits for the loan's end. Keep it on the stack, and do not block.
class ExecutorLoan {
 public:
  // `executor` comes from ThreadExecutor. The loan is refused if a task of it runs or waits, or if
  // the caller is a task of any executor.
  explicit ExecutorLoan(Executor& executor);
  ~ExecutorLoan();
  ExecutorLoan(const ExecutorLoan&) = delete;
  ExecutorLoan& operator=(const ExecutorLoan&) = delete;

  [[nodiscard]] bool granted() const { return loop_ != nullptr; }

  // Runs `task` when this thread's loan has ended, or at once without one. A thread that the task
  // wakes then finds the executor free.
  static void AfterReturn(Task task);

 private:
  std::shared_ptr<TaskLoop> loop_;
  std::vector<Task> after_return_;
};

// The BorrowableExecutor whose task the calling thread is running, or null.
Executor* CurrentBorrowableExecutor();

}  // namespace varve

#endif  // VARVE_COMMON_ENV_EXECUTOR_LOAN_H_
