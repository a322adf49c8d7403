#include "client/core/client_outputs.h"

#include <atomic>
#include <utility>

namespace varve::client {

void ClientOutputs::AddProducer(ProducerId producer, std::function<void(Done)> await_reports) {
  const std::lock_guard lock(mutex_);
  producers_[producer] = std::move(await_reports);
}

void ClientOutputs::RemoveProducer(ProducerId producer) {
  const std::lock_guard lock(mutex_);
  producers_.erase(producer);
}

void ClientOutputs::UpdateWatches(const std::function<void(UnreadFailures&)>& update) {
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

void ClientOutputs::NoteFailure(const Status& error) {
  UpdateWatches([&](UnreadFailures& failures) { failures.Add(error); });
}

ClientOutputs::Watch ClientOutputs::NewWatch() {
  Watch watch = std::make_shared<UnreadFailures>();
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

}  // namespace varve::client
