// ThreadGroup: executors that post to each other, and therefore end together.
#ifndef VARVE_COMMON_ENV_THREAD_GROUP_H_
#define VARVE_COMMON_ENV_THREAD_GROUP_H_

#include <memory>
#include <string>
#include <vector>

#include "common/env/executor.h"

namespace varve {

// The destructor frees no executor before the running tasks of all have ended, so such a task may
// still post to any of them. An executor that has ended drops what it gets.
class ThreadGroup {
 public:
  ThreadGroup() = default;
  ThreadGroup(const ThreadGroup&) = delete;
  ThreadGroup& operator=(const ThreadGroup&) = delete;
  ~ThreadGroup();

  // As ThreadExecutor, or as BorrowableExecutor.
  Executor* Add(const std::string& name, bool borrowable = false);

 private:
  std::vector<std::unique_ptr<Executor>> threads_;
};

}  // namespace varve

#endif  // VARVE_COMMON_ENV_THREAD_GROUP_H_
