// IoThread: an Executor whose thread also serves sockets. Only this folder may include it.
#ifndef VARVE_SERVER_NET_STREAMS_IO_THREAD_H_
#define VARVE_SERVER_NET_STREAMS_IO_THREAD_H_

#include <asio/executor_work_guard.hpp>
#include <asio/io_context.hpp>
#include <asio/steady_timer.hpp>
#include <cstdint>
#include <map>
#include <mutex>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "common/env/executor.h"

namespace varve::server {

// Replies of services may arrive after the listener has gone. They keep this object alive, and it
// drops their tasks once it is stopped. Thread-safe.
class IoThread final : public Executor {
 public:
  explicit IoThread(std::string name);

  asio::io_context& context() { return context_; }
  // Drops the waiting tasks and joins the thread. It must be called before the destructor, from
  // another thread, and after every socket was closed.
  void Stop();

  void Post(Task task) override;
  TimerId RunAt(MonoTime when, Task task) override;
  bool Cancel(TimerId timer) override;
  [[nodiscard]] bool InExecutor() const override;

 private:
  void RunTasks();
  void RunTimers();

  mutable asio::io_context context_{1};
  asio::steady_timer alarm_{context_};
  std::mutex mutex_;  // Guards the next five members.
  bool stopped_ = false;
  std::vector<Task> tasks_;
  std::map<std::pair<MonoTime, TimerId>, Task> timers_;
  std::map<TimerId, MonoTime> timer_times_;
  TimerId last_timer_;
  asio::executor_work_guard<asio::io_context::executor_type> work_{context_.get_executor()};
  std::thread thread_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_NET_STREAMS_IO_THREAD_H_
