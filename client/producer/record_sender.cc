#include "client/producer/record_sender.h"

#include <algorithm>
#include <utility>

#include "client/producer/unheard_failures.h"

namespace varve::client {
namespace {

// These have no destructors, so the destructor of a static object may still send.
thread_local RecordSender* thread_sender = nullptr;
thread_local bool thread_sender_ended = false;

struct ThreadSenderOwner {
  ~ThreadSenderOwner() {
    thread_sender = nullptr;
    thread_sender_ended = true;
  }
  std::shared_ptr<RecordSender> sender = std::make_shared<RecordSender>(/*is_scope=*/false);
};

}  // namespace

OriginRun::OriginRun(const RecordOrigin& of, uint32_t count)
    : origin(of),
      records(count),
      owned_sender(of.sender == nullptr ? nullptr : of.sender->shared_from_this()) {}

RecordSender* RecordSender::OfThread() {
  if (thread_sender == nullptr && !thread_sender_ended) {
    thread_local const ThreadSenderOwner owner;
    thread_sender = owner.sender.get();
  }
  return thread_sender;
}

void RecordSender::RemovePending(uint64_t records) {
  if (!is_scope()) return;
  std::unique_lock lock(mutex_);
  if ((pending_ -= records) == 0 && done_) RunDone(std::move(lock));
}

bool RecordSender::Join() {
  const std::lock_guard lock(mutex_);
  if (!ended_) AddPending();
  return !ended_;
}

void RecordSender::AddFailure(UnheardFailures& producer, const OriginRun& run,
                              const Status& error) {
  const std::lock_guard lock(mutex_);
  // A thread outlives many producers, and a destroyed one has reported its failures.
  if (!is_scope()) std::erase_if(failures_, [](const auto& one) { return one.producer.expired(); });
  auto at = Find(producer);
  if (at == failures_.end()) at = failures_.insert(at, {producer.weak_from_this(), {}});
  at->tally.Add(run.origin.ticket.awaited_from, error, run.records);
}

FailureTally RecordSender::TakeFailures(UnheardFailures& producer, FlushNumber up_to) {
  const std::lock_guard lock(mutex_);
  const auto at = Find(producer);
  if (at == failures_.end()) return {};
  FailureTally taken = at->tally.TakeUpTo(up_to);
  if (at->tally.empty()) failures_.erase(at);
  return taken;
}

bool RecordSender::WhenReported(std::function<void(const Status&)> done) {
  std::unique_lock lock(mutex_);
  ended_ = true;
  if (pending_ == 0 && !unread_.First()) return false;
  done_ = std::move(done);
  if (pending_ == 0) RunDone(std::move(lock));
  return true;
}

auto RecordSender::Find(const UnheardFailures& producer)
    -> std::vector<ProducerFailures>::iterator {
  const std::weak_ptr<const UnheardFailures> wanted = producer.weak_from_this();
  return std::ranges::find_if(failures_, [&](const ProducerFailures& one) {
    return !one.producer.owner_before(wanted) && !wanted.owner_before(one.producer);
  });
}

// The failures stay, because a FlushAsync of the scope may not have completed yet.
void RecordSender::RunDone(std::unique_lock<std::mutex> lock) {
  Status status = failures_.empty() ? Status() : failures_.front().tally.ToStatus();
  if (const auto unread = unread_.First(); unread && status.ok()) status = unread->error;
  const std::function<void(const Status&)> done = std::exchange(done_, nullptr);
  lock.unlock();
  done(status);
}

}  // namespace varve::client
