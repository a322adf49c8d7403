#include "client/core/callbacks.h"

#include <exception>
#include <string>
#include <utility>

#include "client/core/status_mapping.h"

namespace varve::client {

Status CaughtException(std::string_view what) {
  std::string text;
  try {
    throw;
  } catch (const std::exception& exception) {
    text = StrCat(": ", exception.what());
  } catch (...) {
    text = " that is not a std::exception";
  }
  return WithAdvice(Error(Reason::INVALID_REQUEST, what, " threw an exception", text), "");
}

CallbackGate::Pass::Pass(CallbackGate& gate) {
  const std::lock_guard lock(gate.mutex_);
  if (gate.closed_) return;
  gate.running_.insert(std::this_thread::get_id());
  gate_ = &gate;
}

CallbackGate::Pass::~Pass() {
  if (gate_ != nullptr) gate_->Leave();
}

void CallbackGate::Leave() {
  const std::lock_guard lock(mutex_);
  running_.erase(running_.find(std::this_thread::get_id()));
  left_.notify_all();
}

void CallbackGate::Close() {
  const std::lock_guard lock(mutex_);
  closed_ = true;
}

bool CallbackGate::closed() const {
  const std::lock_guard lock(mutex_);
  return closed_;
}

void CallbackGate::Wait() {
  std::unique_lock lock(mutex_);
  // Two callbacks that both close their owner would wait for each other.
  if (running_.contains(std::this_thread::get_id())) return;
  left_.wait(lock, [this] { return running_.empty(); });
}

CallbackGate::Done CallbackGate::Track(Done done) {
  const std::lock_guard lock(mutex_);
  tracked_.emplace(++last_tracked_, std::move(done));
  return [self = shared_from_this(), number = last_tracked_](const Status& status) {
    self->RunTracked(number, status);
  };
}

void CallbackGate::RunTracked(uint64_t number, const Status& status) {
  std::unique_lock lock(mutex_);
  auto tracked = tracked_.extract(number);
  if (tracked.empty()) return;
  running_.insert(std::this_thread::get_id());
  lock.unlock();
  std::exchange(tracked.mapped(), nullptr)(status);
  Leave();
}

void CallbackGate::Finish(const Status& status) {
  const std::shared_ptr<CallbackGate> self = shared_from_this();  // a callback may drop its owner
  std::unique_lock lock(mutex_);
  while (!tracked_.empty()) {
    const uint64_t number = tracked_.begin()->first;
    lock.unlock();
    RunTracked(number, status);
    lock.lock();
  }
}

}  // namespace varve::client
