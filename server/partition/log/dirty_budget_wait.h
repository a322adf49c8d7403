// DirtyBudgetWait: a leader's wait for room in the budget of bytes that no segment holds yet.
#ifndef VARVE_SERVER_PARTITION_LOG_DIRTY_BUDGET_WAIT_H_
#define VARVE_SERVER_PARTITION_LOG_DIRTY_BUDGET_WAIT_H_

#include <cstddef>
#include <functional>
#include <optional>
#include <utility>

#include "common/env/clock.h"
#include "common/env/executor.h"
#include "common/env/lifetime.h"
#include "storage/data_directory.h"

namespace varve::server {

// Confined to its shard, which outlives it. `on_room` runs there when a wait has ended.
class DirtyBudgetWait {
 public:
  DirtyBudgetWait(storage::DataDirectory& directory, Executor& shard, const Clock& clock,
                  std::function<void()> on_room)
      : directory_(directory), shard_(shard), clock_(clock), on_room_(std::move(on_room)) {}

  // If this fails, nothing is reserved, and the caller tries again in `on_room`.
  bool TryReserve(size_t bytes) {
    if (waiting_since_) return false;
    // The directory announces room on any thread.
    Task resume = lifetime_.GuardOn(shard_, [this] {
      earlier_waits_ = total();
      waiting_since_.reset();
      on_room_();
    });
    if (directory_.TryReserveDirty(bytes, std::move(resume))) return true;
    waiting_since_ = clock_.Now();
    return false;
  }
  // The sum of all waits, including the current one.
  [[nodiscard]] Nanos total() const {
    return earlier_waits_ + (waiting_since_ ? clock_.Now() - *waiting_since_ : 0);
  }

 private:
  storage::DataDirectory& directory_;
  Executor& shard_;
  const Clock& clock_;
  const std::function<void()> on_room_;
  std::optional<MonoTime> waiting_since_;
  Nanos earlier_waits_ = 0;
  Lifetime lifetime_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_LOG_DIRTY_BUDGET_WAIT_H_
