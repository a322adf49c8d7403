#include "client/core/delivery_watches.h"

#include <algorithm>

#include "common/base/strings.h"

namespace varve::client {
namespace {

// The broker ends a lease by its own clock, and later while the queue has no leader.
constexpr Nanos kWatchAfterLease = 600 * kSecond;

// It has no details, because they would seem to describe the delivery.
Status UnacknowledgedError(const Status& failure) {
  return Status(
      {.reason = std::string(failure.reason()),
       .message = StrCat("the delivery was not acknowledged, because a record that this client has "
                         "sent was not stored: ",
                         failure.message()),
       .advice = "The message is delivered again. To go on without a failed record, send it with "
                 "SendSync and check the result. Create an unrelated producer with holds_commits = "
                 "false.",
       .retryable = failure.retryable(),
       .outcome = RequestOutcome::kNotApplied});
}

}  // namespace

void DeliveryWatches::Add(const Receipts& receipts, Nanos lease, MonoTime now) {
  if (receipts.empty()) return;
  const std::lock_guard lock(mutex_);
  if (newest_ == nullptr || newest_->First()) newest_ = outputs_.NewWatch();
  for (const std::string& receipt : receipts) entries_[receipt] = {newest_, lease, now + lease};
  if (entries_.size() < prune_at_) return;
  std::erase_if(entries_, [&](const auto& one) { return now - one.second.end > kWatchAfterLease; });
  prune_at_ = 2 * entries_.size();
}

void DeliveryWatches::Renew(const Receipts& receipts, std::optional<Nanos> lease, MonoTime now) {
  const std::lock_guard lock(mutex_);
  for (const std::string& receipt : receipts) {
    if (const auto at = entries_.find(receipt); at != entries_.end())
      at->second.end = std::max(at->second.end, now + lease.value_or(at->second.lease));
  }
}

void DeliveryWatches::Remove(const Receipts& receipts) {
  const std::lock_guard lock(mutex_);
  for (const std::string& receipt : receipts) entries_.erase(receipt);
}

void DeliveryWatches::Clear() {
  const std::lock_guard lock(mutex_);
  entries_.clear();
}

Status DeliveryWatches::Check(const Receipts& receipts) {
  const std::lock_guard lock(mutex_);
  const UnreadFailures* checked = nullptr;
  for (const std::string& receipt : receipts) {
    const auto at = entries_.find(receipt);
    if (at == entries_.end() || at->second.watch.get() == checked) continue;
    if (const auto failure = at->second.watch->First()) return UnacknowledgedError(failure->error);
    checked = at->second.watch.get();
  }
  return {};
}

}  // namespace varve::client
