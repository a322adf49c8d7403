#include "server/api/work_pool.h"

#include <condition_variable>
#include <deque>
#include <list>
#include <mutex>
#include <utility>

namespace varve::server {

// Shared with the tasks that are posted to the executors, which may outlive the pool.
struct WorkPool::State {
  explicit State(std::vector<Executor*> workers)
      : has_workers(!workers.empty()), idle(std::move(workers)) {}

  const bool has_workers;
  std::mutex mutex;  // guards the rest; not held while a task runs or is destroyed
  std::condition_variable task_ended;
  std::vector<Executor*> idle;
  std::deque<ClientRef> turns;  // clients with a task that waits and none that runs
  size_t running = 0;
  bool stopped = false;
  Task when_idle;
};

WorkPool::WorkPool(std::vector<Executor*> workers)
    : state_(std::make_shared<State>(std::move(workers))) {}

WorkPool::~WorkPool() {
  std::list<Task> dropped;  // destroyed after the lock is released
  std::unique_lock lock(state_->mutex);
  state_->stopped = true;
  state_->task_ended.wait(lock, [this] { return state_->running == 0; });
  for (const ClientRef& client : state_->turns) dropped.splice(dropped.end(), client->tasks_);
  state_->turns.clear();
}

void WorkPool::Post(const ClientRef& client, Task task) {
  if (!state_->has_workers) return task();
  std::unique_lock lock(state_->mutex);
  if (state_->stopped) return;
  client->tasks_.push_back(std::move(task));
  if (client->queued_.fetch_add(1) > 0) return;
  state_->turns.push_back(client);
  if (state_->idle.empty()) return;
  Executor* worker = state_->idle.back();
  state_->idle.pop_back();
  lock.unlock();
  worker->Post([state = state_, worker] { RunNext(state, worker); });
}

bool WorkPool::Busy(const ClientShare& client) { return client.queued_.load() > 0; }

void WorkPool::WhenIdle(Task done) {
  {
    const std::lock_guard lock(state_->mutex);
    if (state_->running > 0 || !state_->turns.empty()) {
      state_->when_idle = std::move(done);
      return;
    }
  }
  done();
}

void WorkPool::RunNext(const std::shared_ptr<State>& state, Executor* worker) {
  std::unique_lock lock(state->mutex);
  if (state->stopped || state->turns.empty()) return state->idle.push_back(worker);
  ClientRef client = std::move(state->turns.front());
  state->turns.pop_front();
  Task task = std::move(client->tasks_.front());
  client->tasks_.pop_front();
  ++state->running;
  lock.unlock();
  task();
  task = nullptr;

  lock.lock();
  if (client->queued_.fetch_sub(1) > 1) state->turns.push_back(std::move(client));
  const bool more = !state->turns.empty();
  if (!more) state->idle.push_back(worker);
  Task done;
  if (--state->running == 0 && !more) done = std::exchange(state->when_idle, {});
  state->task_ended.notify_all();
  lock.unlock();
  if (more) worker->Post([state, worker] { RunNext(state, worker); });
  if (done) done();
}

}  // namespace varve::server
