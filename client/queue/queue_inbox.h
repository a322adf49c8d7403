// QueueInbox: the deliveries that a QueueConsumer has received and not yet returned from Poll.
#ifndef VARVE_CLIENT_QUEUE_QUEUE_INBOX_H_
#define VARVE_CLIENT_QUEUE_QUEUE_INBOX_H_

#include <algorithm>
#include <chrono>
#include <condition_variable>
#include <deque>
#include <iterator>
#include <mutex>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "client/core/ready_flag.h"
#include "client/core/waiting.h"
#include "varve/queue_types.h"
#include "varve/status.h"

namespace varve::client {

// Thread-safe. The consumer's prefetch limit bounds it.
class QueueInbox {
 public:
  void Add(std::vector<QueueDelivery> deliveries) {
    const std::lock_guard lock(mutex_);
    std::ranges::move(deliveries, std::back_inserter(waiting_));
    ready_.Set(true);
    changed_.notify_all();
  }
  // Drops the deliveries whose leases have ended.
  void Drop(const std::set<std::string>& receipts) {
    const std::lock_guard lock(mutex_);
    std::erase_if(waiting_,
                  [&](const QueueDelivery& one) { return receipts.contains(one.receipt); });
  }
  // A stream has opened (OK) or failed. Either way, the deliveries of the earlier one are void.
  void Reset(Status trouble) {
    const std::lock_guard lock(mutex_);
    waiting_.clear();
    if (!ended_) trouble_ = std::move(trouble);
    ready_.Set(!trouble_.ok());
  }
  // Take fails from now on, with the error of the first call.
  void End(Status why) {
    const std::lock_guard lock(mutex_);
    if (!std::exchange(ended_, true)) trouble_ = std::move(why);
    ready_.Set(true);
    changed_.notify_all();
  }
  // Those of `receipts` that Take has returned. After End, the answer is final.
  std::set<std::string> Taken(std::set<std::string> receipts) {
    const std::lock_guard lock(mutex_);
    for (const QueueDelivery& one : waiting_) receipts.erase(one.receipt);
    return receipts;
  }

  Result<std::vector<QueueDelivery>> Take(std::chrono::milliseconds timeout, size_t most) {
    std::unique_lock lock(mutex_);
    ++takers_;
    const bool ready = WaitFor(changed_, lock, DeadlineAfter(timeout),
                               [&] { return ended_ || !waiting_.empty(); });
    --takers_;
    if (!ready) last_empty_take_ = RealClock().Now();
    if (!ready && StopRequested()) return Interrupted(RequestOutcome::kNotApplied);
    ready_.Set(ended_ || waiting_.size() > most);
    if (!trouble_.ok()) return trouble_;
    const auto end = waiting_.begin() + static_cast<ptrdiff_t>(std::min(most, waiting_.size()));
    std::vector<QueueDelivery> taken(std::make_move_iterator(waiting_.begin()),
                                     std::make_move_iterator(end));
    waiting_.erase(waiting_.begin(), end);
    return taken;
  }
  // Whether the program has asked for deliveries since then, and there are none. An event loop asks
  // all the time.
  bool IsPolledInVainSince(MonoTime since) {
    const std::lock_guard lock(mutex_);
    return waiting_.empty() && (takers_ > 0 || has_descriptor_ || last_empty_take_ >= since);
  }
  Result<int> ReadyDescriptor() {
    const std::lock_guard lock(mutex_);
    has_descriptor_ = true;
    return ready_.Descriptor();
  }

 private:
  std::mutex mutex_;
  std::condition_variable changed_;
  std::deque<QueueDelivery> waiting_;
  ReadyFlag ready_;
  Status trouble_;
  int takers_ = 0;
  MonoTime last_empty_take_;
  bool has_descriptor_ = false;
  bool ended_ = false;
};

}  // namespace varve::client

#endif  // VARVE_CLIENT_QUEUE_QUEUE_INBOX_H_
