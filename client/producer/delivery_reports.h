// DeliveryReports: the results of records, on their way to the program.
#ifndef VARVE_CLIENT_PRODUCER_DELIVERY_REPORTS_H_
#define VARVE_CLIENT_PRODUCER_DELIVERY_REPORTS_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <mutex>
#include <utility>
#include <vector>

#include "client/core/client_core.h"
#include "varve/producer.h"

namespace varve::client {

// Runs delivery callbacks in order and apart from the sender's logic, so that a callback may throw
// or close its producer. Remembers failures that no callback hears of, for Flush and Close.
class DeliveryReports {
 public:
  // Records with one result. report.offset is that of the first one.
  struct Group {
    DeliveryReport report;
    std::vector<DeliveryCallback> callbacks;  // of the first records; any may be empty
    size_t records = 0;
    size_t charged = 0;
    size_t next = 0;  // the first callback that has not begun
  };
  // `finished` runs after the last callback of a group has begun.
  DeliveryReports(ClientCore& core, std::function<void(const Group&)> finished)
      : core_(core), finished_(std::move(finished)) {}

  // On the executor. True if the caller must see to a call of Drain. A success that no callback of
  // the program awaits is finished at once, unless other groups wait before it.
  bool Add(Group group);
  // On the executor, also from within a callback. Nothing is left when it returns.
  void Drain();

  // Thread-safe.
  void NoteUnheardFailure(const Status& status, size_t records);
  // The first such failure since the previous call, with their number; OK without any.
  Status TakeUnheardFailure();

 private:
  ClientCore& core_;
  const std::function<void(const Group&)> finished_;
  std::deque<Group> groups_;

  std::mutex mutex_;  // guards the rest
  Status first_unheard_;
  uint64_t unheard_ = 0;
};

}  // namespace varve::client

#endif  // VARVE_CLIENT_PRODUCER_DELIVERY_REPORTS_H_
