#include "server/listeners/http/http_workers.h"

#include <pthread.h>

#include <utility>

namespace varve::server {

HttpWorkers::HttpWorkers(size_t threads) {
  while (threads_.size() < threads) {
    threads_.emplace_back([this] {
      ::pthread_setname_np(::pthread_self(), "http-worker");
      while (const std::function<void()> job = Take()) job();
    });
  }
}

void HttpWorkers::Post(std::function<void()> job) {
  const std::lock_guard lock(mutex_);
  jobs_.push_back(std::move(job));
  changed_.notify_one();
}

void HttpWorkers::Stop() {
  {
    const std::lock_guard lock(mutex_);
    stopping_ = true;
  }
  changed_.notify_all();
  for (std::thread& thread : threads_) thread.join();
  threads_.clear();
}

std::function<void()> HttpWorkers::Take() {
  std::unique_lock lock(mutex_);
  changed_.wait(lock, [this] { return stopping_ || !jobs_.empty(); });
  if (jobs_.empty()) return nullptr;
  std::function<void()> job = std::move(jobs_.front());
  jobs_.pop_front();
  return job;
}

}  // namespace varve::server
