// DeliveryReports: the results of records, on their way to the program.
#ifndef VARVE_CLIENT_PRODUCER_DELIVERY_REPORTS_H_
#define VARVE_CLIENT_PRODUCER_DELIVERY_REPORTS_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <optional>
#include <utility>
#include <vector>

#include "client/core/client_core.h"
#include "client/producer/record_origin.h"
#include "varve/producer.h"

namespace varve::client {

// Runs delivery callbacks in order and apart from the sender's logic, so that a callback may throw
// or close its producer. Belongs to the executor.
class DeliveryReports {
 public:
  // Records with one result. report.offset is that of the first one.
  struct Group {
    DeliveryReport report;
    std::vector<DeliveryCallback> callbacks;  // of the first records; any may be empty
    std::vector<OriginRun> origins;           // of all records
    size_t records = 0;
    size_t charged = 0;
    size_t next = 0;       // the first callback that has not begun
    size_t run = 0;        // the index of its origin
    size_t run_begin = 0;  // the first record of that run
  };
  // The record whose callback is running.
  struct Running {
    FlushTicket ticket;
    bool failed = false;
  };
  // `finished` runs after the last callback of a group has begun.
  DeliveryReports(ClientCore& core, std::function<void(const Group&)> finished)
      : core_(core), finished_(std::move(finished)) {}

  // True if the caller must see to a call of Drain. A success that no callback of the program
  // awaits is finished at once, unless other groups wait before it.
  bool Add(Group group);
  // May be called from within a callback. Nothing is left when it returns.
  void Drain();
  [[nodiscard]] const std::optional<Running>& running() const { return running_; }

 private:
  void RunNextCallback(Group& group);

  ClientCore& core_;
  const std::function<void(const Group&)> finished_;
  std::deque<Group> groups_;
  std::optional<Running> running_;
};

}  // namespace varve::client

#endif  // VARVE_CLIENT_PRODUCER_DELIVERY_REPORTS_H_
