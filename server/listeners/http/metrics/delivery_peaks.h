// DeliveryPeaks: keeps the delivery counters of queues from falling.
#ifndef VARVE_SERVER_LISTENERS_HTTP_METRICS_DELIVERY_PEAKS_H_
#define VARVE_SERVER_LISTENERS_HTTP_METRICS_DELIVERY_PEAKS_H_

#include <cstdint>
#include <map>
#include <mutex>
#include <string>
#include <utility>

#include "varve/state/v1/queue.pb.h"

namespace varve::server {

// A queue takes a delivery back when a consumer that stops cleanly returns the message unseen.
// Prometheus would take the lower count for a restart, and add the whole of it to the rate. So a
// series stays at its peak until later deliveries pass it. Thread-safe.
class DeliveryPeaks {
 public:
  // By the queue's stored name and its id, since a queue that is created again begins at 0.
  using Counters = std::map<std::pair<std::string, uint64_t>, state::v1::QueueCounters*>;

  // Raises the counters to their peaks, and forgets the queues that are not among them.
  void Raise(const Counters& queues);

 private:
  struct Peak {
    uint64_t delivered = 0;
    uint64_t redelivered = 0;
  };

  std::mutex mutex_;
  std::map<Counters::key_type, Peak> peaks_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_HTTP_METRICS_DELIVERY_PEAKS_H_
