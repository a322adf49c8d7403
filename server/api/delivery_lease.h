// DeliveryLease: tells a listener whether it may still hand out a connection's deliveries.
#ifndef VARVE_SERVER_API_DELIVERY_LEASE_H_
#define VARVE_SERVER_API_DELIVERY_LEASE_H_

#include "absl/status/status.h"
#include "common/base/error.h"

namespace varve::server {

// A broker may keep deliveries only while it is in contact with their queues' leaders. Deliveries
// wait in a listener's tasks and buffers, where a pause of the process or a slow client can keep
// them beyond that. A listener must therefore check the lease right before it writes to its client.
//
// Thread-safe. It does not depend on the service's thread, and must not outlive the broker.
class DeliveryLease {
 public:
  virtual ~DeliveryLease() = default;
  // Whether unsettled deliveries of the connection may go to other consumers at any moment. The
  // listener must then drop what it has not sent, and disconnect the client. It stays true.
  [[nodiscard]] virtual bool Expired() = 0;
};

// What to tell the client.
inline absl::Status DeliveryLeaseExpired() {
  return MakeError(Reason::QUEUE_SESSION_ENDED,
                   "this broker has lost contact with the leader of a queue, and the "
                   "unacknowledged messages of this connection go to other consumers");
}

}  // namespace varve::server

#endif  // VARVE_SERVER_API_DELIVERY_LEASE_H_
