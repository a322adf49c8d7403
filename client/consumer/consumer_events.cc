// ConsumerCore: how the application learns of records, through a descriptor, a callback or a loop
// of the library.
#include <utility>

#include "client/consumer/consumer_core.h"
#include "client/core/fork_guard.h"
#include "client/core/status_mapping.h"

namespace varve::client {

void ConsumerCore::WakePollers() {
  signalled_ = true;
  ready_.Set(true);
  changed_.notify_all();
  loop_.Wake();
}

Result<int> ConsumerCore::ReadyDescriptor() {
  if (core_->inherited()) return InheritedThroughFork();
  std::lock_guard lock(mutex_);
  return ready_.Descriptor();
}

void ConsumerCore::SetCallback(Callback callback) {
  std::lock_guard lock(mutex_);
  heartbeats_.SetHasCallback(callback != nullptr);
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
    if (!pass || !callback || !turn.owns_lock() || loop_.running()) return;
    Lock lock(mutex_);
    BeginTurn();
    out = Step(lock);
    EndAsking();
    if (!lifecycle_.active()) callback_ = nullptr;  // there is nothing more to come
    if (out && !out->ok() && reader_->callbacks().closed()) out.reset();
  });
  if (out) {
    reader_->BeforeReturn(*out);
    returned = core_->RunCallback("a records callback", [&] { callback(*std::move(out)); });
    const std::lock_guard lock(mutex_);
    if (returned && options_.auto_commit) unfinished_.FinishAll();
    if (returned) return Deliver();
    ReviewUnfinished();
    member_.Redeliver();
    Changed();
  }
  if (returned) return;
  delivering_ = true;
  After(kPauseAfterException, [](ConsumerCore& self) { self.RunRecordsCallback(); });
}

// --- Run and Transform

Status ConsumerCore::CheckNoLoop(std::string_view call) const {
  if (!loop_.running()) return {};
  return Error(Reason::INVALID_REQUEST, call, " cannot be called during Run or Transform");
}

Status ConsumerCore::BeginLoop(bool transforming, const std::string& dead_letter_topic) {
  const std::unique_lock turn(turn_mutex_, std::try_to_lock);
  const std::lock_guard lock(mutex_);
  if (lifecycle_.closing()) return Closed("consumer");
  if (!transforming && options_.auto_commit.is_set() && !options_.auto_commit)
    return Error(Reason::INVALID_CONFIG,
                 "auto_commit: Run commits by itself, so do not turn this off");
  if (!turn.owns_lock() || heartbeats_.has_callback() || open_transaction_ != 0 || !loop_.Begin())
    return Error(Reason::INVALID_REQUEST,
                 "another loop, a Poll, a callback or a transaction is using the consumer");
  // With auto_commit, the loop is the next Poll. Otherwise it gets the polled records again.
  unfinished_.FinishAll();
  member_.SetUnfinished({});
  driver_ = transforming ? Driver::kTransform : Driver::kRun;
  reminder_.OnCommit();
  if (!options_.auto_commit) {
    // The loop commits only what its own handlers have finished.
    member_.RepeatUnclaimed();
    Post([](ConsumerCore& self) { self.ArmAutoCommit(); });
  }
  letters_.Announce(dead_letter_topic);
  heartbeats_.Request();
  Changed();
  return {};
}

void ConsumerCore::UpdateLoop(const LoopUpdate& update) {
  const std::lock_guard lock(mutex_);
  if (lifecycle_.closing()) return;
  bool changed = member_.Throttle(update.throttled);
  for (const MemberPosition& position : update.put_back) changed |= member_.PutBack(position);
  member_.SetUnfinished(update.unfinished);
  member_.Processed();
  if (update.commit) member_.CommitProcessed();
  if (changed || (update.commit && !member_.commits().empty())) Changed();
}

Result<Records> ConsumerCore::PollForLoop(size_t most, bool progressed, LoopView* view,
                                          bool rebalances) {
  std::unique_lock turn(turn_mutex_);
  Lock lock(mutex_);
  if (progressed) BeginTurn();
  std::optional<Result<Records>> out = Step(lock, most, rebalances);
  if (heartbeats_.asking()) EndAsking();
  *view = MakeLoopView();
  if (!out) {
    const Status trouble = Trouble();
    return trouble.ok() ? Result<Records>(Records()) : trouble;
  }
  lock.unlock();
  reader_->BeforeReturn(*out);
  return *std::move(out);
}

ConsumerCore::LoopView ConsumerCore::MakeLoopView() const {
  return {member_.Holdings(), lifecycle_.closing() ? MonoTime() : member_.valid_until(),
          driver_ == Driver::kTransform && !member_.DeliveredOffsets().empty(),
          member_.IsSettled()};
}

ConsumerCore::LoopView ConsumerCore::ViewForLoop() const {
  const std::lock_guard lock(mutex_);
  return MakeLoopView();
}

Status ConsumerCore::EndLoop(std::chrono::milliseconds timeout) {
  const Status closed = CloseNow(timeout);
  loop_.End();
  return closed;
}

}  // namespace varve::client
