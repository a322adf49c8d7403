// ProducePacer: decides how long a byte quota delays the Produce requests of one connection.
#ifndef VARVE_SERVER_LISTENERS_KAFKA_QUOTA_PRODUCE_PACER_H_
#define VARVE_SERVER_LISTENERS_KAFKA_QUOTA_PRODUCE_PACER_H_

#include <cstdint>
#include <optional>

#include "common/env/clock.h"

namespace varve::server::kafka {

// Kafka pauses a connection for the whole debt, even if its records then expire. The pacer does so
// only as far as the client's timeouts allow. It knows the request's timeout, and assumes Java's
// default of four request timeouts for the delivery of a record. Pure.
class ProducePacer {
 public:
  struct Request {
    int32_t timeout_ms = 0;
    bool transactional = false;
  };
  struct Pause {
    Nanos enforced = 0;   // The broker starts no other request of the connection for this long.
    Nanos announced = 0;  // throttle_time_ms. Some clients send nothing for this long (KIP-219).
  };

  // Returns how long a request that starts now may wait for the debt before it is stored.
  Nanos Patience(const Request& request, MonoTime now);
  // Call it when the request is stored. `debt` includes its bytes.
  Pause Charge(const Request& request, Nanos debt, MonoTime now);

 private:
  std::optional<MonoTime> charged_at_;
  MonoTime paid_at_;  // the debt as of the last request
  // The announced pause. Requests that were already in flight do not prolong it beyond its limit.
  MonoTime pause_began_;
  MonoTime pause_ends_;
  int unpaused_requests_ = 0;
};

}  // namespace varve::server::kafka

#endif  // VARVE_SERVER_LISTENERS_KAFKA_QUOTA_PRODUCE_PACER_H_
