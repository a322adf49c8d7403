#include "client/core/loop_control.h"

#include <algorithm>
#include <utility>

#include "client/core/waiting.h"

namespace varve::client {
namespace {

thread_local const LoopControl* current_loop = nullptr;

}  // namespace

LoopControl::Thread::Thread(const LoopControl& control)
    : outer_(std::exchange(current_loop, &control)) {}
LoopControl::Thread::~Thread() { current_loop = outer_; }

bool LoopControl::InLoop() const { return current_loop == this; }

void LoopControl::End() {
  const std::lock_guard lock(mutex_);
  running_ = false;
  changed_.notify_all();
}

void LoopControl::StopAndWait(MonoTime deadline) {
  RequestStop();
  Wake();
  std::unique_lock lock(mutex_);
  WaitFor(changed_, lock, deadline, [this] { return !running_; });
}

void LoopControl::Wake() {
  if (!running_) return;
  const std::lock_guard lock(mutex_);
  if (!std::exchange(woken_, true)) changed_.notify_all();
}

void LoopControl::Wait(MonoTime deadline) {
  std::unique_lock lock(mutex_);
  WaitFor(changed_, lock, std::min(deadline, RealClock().Now() + kLoopCheckInterval),
          [this] { return woken_; });
  woken_ = false;
}

}  // namespace varve::client
