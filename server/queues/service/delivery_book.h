// DeliveryBook: the unsettled deliveries of one channel.
#ifndef VARVE_SERVER_QUEUES_SERVICE_DELIVERY_BOOK_H_
#define VARVE_SERVER_QUEUES_SERVICE_DELIVERY_BOOK_H_

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "server/queues/service/client_connection.h"
#include "server/queues/service/holdings.h"

namespace varve::server::queueing {

// When a delivery must be settled.
struct DeliveryTimeout {
  int64_t ms = 0;  // 0: never
  MonoTime due = {};
};

// A delivery that the client has settled, on its way to the queue's leader.
struct SettledDelivery {
  uint64_t tag = 0;
  HeldMessage held;
  uint64_t consumer = 0;  // 0: it counts against no prefetch limit
  pb::QueueSettle::Outcome outcome = pb::QueueSettle::ACKNOWLEDGE;
  std::optional<int64_t> delay_ms = std::nullopt;
  DeliveryTimeout timeout = {};  // It holds again after a rollback.
};

// Sends the settlements in as few commands as possible. `done` gets the first error once they are
// committed, and may be null. `may_wait` is as in QueueSettle.
void SendSettlements(QueueBackend& backend, std::vector<SettledDelivery> settled, bool may_wait,
                     StatusDone done);

// Hands out delivery tags and resolves them again. Not thread-safe.
class DeliveryBook {
 public:
  // `lease` counts the deliveries, and must outlive the book.
  DeliveryBook(ConnectionLease& lease, const Clock& clock) : lease_(lease), clock_(clock) {}

  uint64_t NextTag() { return ++last_tag_; }
  void Add(uint64_t tag, const HeldMessage& held, uint64_t consumer, DeliveryTimeout timeout);
  // Removes the deliveries that the settlement names and adds them to `out`. UNKNOWN_DELIVERY, or
  // INVALID_REQUEST for a delay out of range.
  absl::Status Take(const Settlement& settlement, std::vector<SettledDelivery>* out);
  [[nodiscard]] bool HoldsFrom(uint32_t partition) const;
  // When the first delivery times out.
  [[nodiscard]] std::optional<MonoTime> next_timeout() const;
  // QUEUE_PRECONDITION_FAILED if one has.
  [[nodiscard]] absl::Status CheckTimeouts(MonoTime now) const;
  [[nodiscard]] const Holdings& holdings() const { return holdings_; }

 private:
  struct Unsettled {
    HeldMessage held;
    uint64_t consumer = 0;
    DeliveryTimeout timeout;
  };
  ConnectionLease& lease_;
  const Clock& clock_;
  Holdings holdings_;
  uint64_t last_tag_ = 0;
  std::map<uint64_t, Unsettled> unsettled_;
  std::set<std::pair<MonoTime, uint64_t>> timeouts_;  // due time and tag
};

}  // namespace varve::server::queueing

#endif  // VARVE_SERVER_QUEUES_SERVICE_DELIVERY_BOOK_H_
