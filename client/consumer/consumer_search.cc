// ConsumerCore: what it does with the results of its StartSearch.
#include <utility>

#include "client/consumer/consumer_core.h"
#include "client/core/status_mapping.h"

namespace varve::client {

bool ConsumerCore::Wants(const Search& search) const {
  const std::lock_guard lock(mutex_);
  return member_.Wants(search);
}

GroupSubscription ConsumerCore::CopySubscription() const {
  const std::lock_guard lock(mutex_);
  return subscription_;
}

void ConsumerCore::OnSearchFailed(const Search& search, const Status& why) {
  const std::lock_guard lock(mutex_);
  if (!member_.Wants(search)) return;
  if (HasReason(why, Reason::FOREIGN_CLUSTER)) return Resign(why);
  if (!why.retryable()) {
    next_error_ = why;
    Changed();
  } else if (HasReason(why, Reason::UNAVAILABLE, Reason::DEADLINE_EXCEEDED)) {
    search_trouble_.emplace(search, why);
    ready_.Set(true);
  }
}

void ConsumerCore::OnFound(const Search& search, const StartPosition& offset, bool committed) {
  const std::lock_guard lock(mutex_);
  search_trouble_.reset();
  // Nothing will be read from there, and the member leaves without committing it.
  if (lifecycle_.closing()) return;
  member_.OnFound(search, offset.value, committed, offset.leader_epoch);
  // Changed visits every partition, so it runs once for all results of a reply.
  if (std::exchange(change_posted_, true)) return;
  Post([](ConsumerCore& self) {
    const std::lock_guard own(self.mutex_);
    self.change_posted_ = false;
    self.Changed();
  });
}

void ConsumerCore::FindLogStart(const Search& search, const Status& error) {
  const auto found = IfAlive([search, error](ConsumerCore& self, const StartPosition& start) {
    const std::lock_guard lock(self.mutex_);
    self.search_trouble_.reset();
    self.range_errors_.push_back({search, error, start});
    self.Changed();
  });
  search_->Find(search, StartPosition::Start(),
                [found](StartSearch&, const StartPosition& start) { found(start); });
}

}  // namespace varve::client
