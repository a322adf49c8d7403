#include "client/producer/memory_budget.h"

#include <algorithm>

#include "client/core/waiting.h"

namespace varve::client {

bool MemoryBudget::TryTake(size_t bytes) {
  const size_t before = used_.fetch_add(bytes);
  if (before == 0 || before + bytes <= limit_) return true;
  Release(bytes);
  return false;
}

bool MemoryBudget::Take(size_t bytes, std::chrono::milliseconds timeout) {
  if (TryTake(bytes)) return true;
  std::unique_lock lock(mutex_);
  ++waiting_;  // before the next attempt, so that no release goes unnoticed
  bool taken = false;
  WaitFor(changed_, lock, DeadlineAfter(timeout), [&] {
    if (closed_ || taken) return true;
    const size_t before = used_.fetch_add(bytes);
    taken = before == 0 || before + bytes <= limit_;
    if (!taken) used_.fetch_sub(bytes);
    return taken;
  });
  --waiting_;
  return taken;
}

void MemoryBudget::Release(size_t bytes) {
  used_.fetch_sub(bytes);
  if (waiting_ == 0 && requested_ == 0) return;
  std::lock_guard lock(mutex_);
  changed_.notify_all();
  ReportSpace();
}

void MemoryBudget::RequestSpace(size_t bytes) {
  std::lock_guard lock(mutex_);
  requested_ = std::max({requested_.load(), limit_ / 2, std::min(bytes, limit_)});
  ReportSpace();  // the last release may have come before the request
}

void MemoryBudget::ReportSpace() {
  if (requested_ == 0 || used_ > limit_ - requested_) return;
  requested_ = 0;
  on_space_();
}

void MemoryBudget::Close() {
  std::lock_guard lock(mutex_);
  closed_ = true;
  changed_.notify_all();
}

}  // namespace varve::client
