#include "client/core/unread_failures.h"

namespace varve::client {

// A program that has this many unexamined results counts as one that ignores them.
constexpr size_t kMostUnexaminedResults = 1024;

class StatusAccess {
 public:
  static bool WasExamined(const Status& error) { return error.parts_->examined.load(); }
  static Status Duplicate(const Status& error) { return Status(StatusParts(*error.parts_)); }
};

void UnreadFailures::Add(const Status& error) {
  const std::lock_guard lock(mutex_);
  if (unreadable_.ok()) unreadable_ = error;
}

void UnreadFailures::AddReturned(const Status& returned, MonoTime now) {
  const std::lock_guard lock(mutex_);
  if (!unreadable_.ok()) return;
  std::erase_if(returned_, [](const Failure& one) { return StatusAccess::WasExamined(one.error); });
  returned_.push_back({returned, now});
  if (returned_.size() > kMostUnexaminedResults) unreadable_ = StatusAccess::Duplicate(returned);
}

auto UnreadFailures::First() const -> std::optional<Failure> {
  const std::lock_guard lock(mutex_);
  if (!unreadable_.ok()) return Failure{unreadable_, std::nullopt};
  for (const Failure& one : returned_) {
    if (!StatusAccess::WasExamined(one.error))
      return Failure{StatusAccess::Duplicate(one.error), one.returned_at};
  }
  return std::nullopt;
}

void UnreadFailures::Clear() {
  const std::lock_guard lock(mutex_);
  unreadable_ = {};
  returned_.clear();
}

}  // namespace varve::client
