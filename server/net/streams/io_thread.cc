#include "server/net/streams/io_thread.h"

#include <pthread.h>

#include <asio/post.hpp>
#include <chrono>

#include "common/env/wake_batch.h"

namespace varve::server {

IoThread::IoThread(std::string name)
    : thread_([this, name = std::move(name)] {
        pthread_setname_np(pthread_self(), name.substr(0, 15).c_str());
        context_.run();
      }) {}

void IoThread::Stop() {
  std::vector<Task> tasks;
  decltype(timers_) timers;
  {
    const std::lock_guard lock(mutex_);
    stopped_ = true;
    tasks.swap(tasks_);
    timers.swap(timers_);
    timer_times_.clear();
  }
  // The thread ends when the handlers of the closed sockets have run.
  asio::post(context_, [this] { alarm_.cancel(); });
  work_.reset();
  thread_.join();
}

void IoThread::Post(Task task) {
  const std::lock_guard lock(mutex_);
  if (stopped_) return;
  tasks_.push_back(std::move(task));
  if (tasks_.size() == 1) asio::post(context_, [this] { RunTasks(); });
}

void IoThread::RunTasks() {
  std::vector<Task> tasks;
  {
    const std::lock_guard lock(mutex_);
    tasks.swap(tasks_);
  }
  for (Task& task : tasks) std::exchange(task, nullptr)();
}

TimerId IoThread::RunAt(MonoTime when, Task task) {
  const std::lock_guard lock(mutex_);
  if (stopped_) return {};
  const TimerId id = ++last_timer_;
  timer_times_[id] = when;
  const auto at = timers_.emplace(std::pair(when, id), std::move(task)).first;
  if (at == timers_.begin()) asio::post(context_, [this] { RunTimers(); });
  return id;
}

bool IoThread::Cancel(TimerId timer) {
  decltype(timers_)::node_type cancelled;  // Destroyed after the lock is released.
  const std::lock_guard lock(mutex_);
  const auto time = timer_times_.extract(timer);
  if (time) cancelled = timers_.extract({time.mapped(), timer});
  return !cancelled.empty();
}

void IoThread::RunTimers() {
  for (;;) {
    std::unique_lock lock(mutex_);
    if (timers_.empty()) return;
    if (const Nanos wait = timers_.begin()->first.first - RealClock().Now(); wait > 0) {
      alarm_.expires_after(std::chrono::nanoseconds(wait));
      alarm_.async_wait([this](const asio::error_code& error) {
        if (!error) RunTimers();
      });
      return;
    }
    auto due = timers_.extract(timers_.begin());
    timer_times_.erase(due.key().second);
    lock.unlock();
    due.mapped()();
  }
}

bool IoThread::InExecutor() const {
  return context_.get_executor().running_in_this_thread() && !WakeBatch::Borrowing();
}

}  // namespace varve::server
