// HttpWorkers: threads that take the requests of one lane from a shared queue.
#ifndef VARVE_SERVER_LISTENERS_HTTP_HTTP_WORKERS_H_
#define VARVE_SERVER_LISTENERS_HTTP_HTTP_WORKERS_H_

#include <condition_variable>
#include <cstddef>
#include <deque>
#include <functional>
#include <mutex>
#include <thread>
#include <vector>

namespace varve::server {

// The caller limits how many jobs wait. Post is thread-safe.
class HttpWorkers {
 public:
  explicit HttpWorkers(size_t threads);
  ~HttpWorkers() { Stop(); }

  void Post(std::function<void()> job);
  // Waits until no job is left. Jobs that are posted afterwards never run.
  void Stop();

 private:
  // Waits for a job. Returns null when the thread must end.
  std::function<void()> Take();

  std::mutex mutex_;  // Guards the next two.
  std::deque<std::function<void()>> jobs_;
  bool stopping_ = false;
  std::condition_variable changed_;
  std::vector<std::thread> threads_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_HTTP_HTTP_WORKERS_H_
