// ConsumerCore: how the application learns of records, through a descriptor or a callback.
#include <utility>

#include "client/consumer/consumer_core.h"
#include "client/core/fork_guard.h"

namespace varve::client {

void ConsumerCore::WakePollers() {
  signalled_ = true;
  ready_.Set(true);
  changed_.notify_all();
}

Result<int> ConsumerCore::ReadyDescriptor() {
  if (core_->inherited()) return InheritedThroughFork();
  std::lock_guard lock(mutex_);
  return ready_.Descriptor();
}

void ConsumerCore::SetCallback(Callback callback) {
  std::lock_guard lock(mutex_);
  has_callback_ = callback != nullptr;
  Post([callback = std::move(callback)](ConsumerCore& self) {
    self.callback_ = callback;
    self.Deliver();
  });
}

// One turn a task, so that a busy consumer leaves the executor to others in between.
void ConsumerCore::Deliver() {
  if (!callback_ || std::exchange(delivering_, true)) return;
  Post([](ConsumerCore& self) { self.RunRecordsCallback(); });
}

void ConsumerCore::RunRecordsCallback() {
  delivering_ = false;
  const Callback callback = callback_;  // it may replace itself
  // Close waits for this, so it never counts records as processed that the callback has not had.
  const CallbackGate::Pass pass(reader_->callbacks());
  std::optional<Result<Records>> out;
  bool returned = core_->RunCallback("a rebalance listener", [&] {
    const std::unique_lock turn(turn_mutex_, std::try_to_lock);
    if (!pass || !callback || !turn.owns_lock()) return;
    Lock lock(mutex_);
    BeginTurn();
    out = Step(lock);
    EndAsking();
    if (!fatal_.ok()) callback_ = nullptr;  // there is nothing more to come
    if (out && !out->ok() && reader_->callbacks().closed()) out.reset();
  });
  if (out) {
    reader_->BeforeReturn(*out);
    returned = core_->RunCallback("a records callback", [&] { callback(*std::move(out)); });
    if (returned) return Deliver();
    const std::lock_guard lock(mutex_);
    member_.Redeliver();
    Changed();
  }
  if (returned) return;
  delivering_ = true;
  After(kPauseAfterException, [](ConsumerCore& self) { self.RunRecordsCallback(); });
}

}  // namespace varve::client
