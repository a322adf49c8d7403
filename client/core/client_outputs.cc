#include "client/core/client_outputs.h"

#include <utility>

#include "client/core/status_mapping.h"

namespace varve::client {

void ClientOutputs::AddProducer(ProducerId producer, std::function<void(Done)> await_reports) {
  const std::lock_guard lock(mutex_);
  producers_[producer] = std::move(await_reports);
  ++moment_;
}

void ClientOutputs::RemoveProducer(ProducerId producer) {
  UpdateWatches([&](UnreceivedFailures& failures) { failures.OnDestroyed(producer); });
  const std::lock_guard lock(mutex_);
  producers_.erase(producer);
}

void ClientOutputs::UpdateWatches(const std::function<void(UnreceivedFailures&)>& update) {
  const std::lock_guard lock(mutex_);
  for (const auto& weak : watches_)
    if (const Watch watch = weak.lock()) update(*watch);
}

ClientOutputs::Writes::~Writes() {
  if (done) done();
}

std::shared_ptr<void> ClientOutputs::BeginWrite() {
  const std::lock_guard lock(mutex_);
  return writes_;
}

void ClientOutputs::NoteFailedWrite(const Status& error, bool has_callback, MonoTime now) {
  if (has_callback && (BlamesRecord(error) || HasReason(error, Reason::OFFSET_CONFLICT))) return;
  UpdateWatches([&](UnreceivedFailures& failures) { failures.Add({}, 0, error, now, {}); });
}

ClientOutputs::Watch ClientOutputs::NewWatch() {
  Watch watch = std::make_shared<UnreceivedFailures>();
  const std::lock_guard lock(mutex_);
  std::erase_if(watches_, [](const auto& weak) { return weak.expired(); });
  watches_.push_back(watch);
  return watch;
}

void ClientOutputs::WhenReported(Done done) {
  std::unique_lock lock(mutex_);
  const auto producers = producers_;
  const std::shared_ptr<Writes> writes = std::exchange(writes_, std::make_shared<Writes>());
  writes->next = writes_;
  lock.unlock();
  const Done count_down = [left = std::make_shared<std::atomic<size_t>>(producers.size() + 1),
                           done = std::move(done)] {
    if (--*left == 0) done();
  };
  for (const auto& [producer, await_reports] : producers) await_reports(count_down);
  writes->done = count_down;
}

std::optional<UnreceivedFailures::Failure> ClientOutputs::FirstFailure(const Watch& watch,
                                                                       ThreadNumber committer) {
  const std::lock_guard lock(mutex_);
  return watch->First(committer);
}

void ClientOutputs::Pass(const Watch& watch, ThreadNumber committer) {
  const std::lock_guard lock(mutex_);
  watch->Pass(committer);
}

void ClientOutputs::OnCallSucceeded(const Watch& watch, ThreadNumber handlers, Moment began,
                                    Moment oldest_began) {
  if (moment_ == 0) return;
  const std::lock_guard lock(mutex_);
  watch->OnCallSucceeded(CurrentThreadNumber(), {began, ++moment_});
  watch->Pass(handlers, oldest_began);
}

void ClientOutputs::Forget(const Watch& watch) {
  const std::lock_guard lock(mutex_);
  *watch = {};
}

Status ClientOutputs::TakeReceivedLoss(const Watch& watch) {
  const std::lock_guard lock(mutex_);
  watch->Pass(CurrentThreadNumber());
  return watch->First() ? Status() : watch->TakeLoss();
}

}  // namespace varve::client
