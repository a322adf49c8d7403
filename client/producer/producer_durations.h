// The durations of ProducerOptions, with max() of a coarser unit recognised as in RestoreMax.
#ifndef VARVE_CLIENT_PRODUCER_PRODUCER_DURATIONS_H_
#define VARVE_CLIENT_PRODUCER_PRODUCER_DURATIONS_H_

#include <chrono>

#include "client/core/waiting.h"
#include "varve/producer.h"

namespace varve::client {

inline ProducerOptions WithMaxRestored(ProducerOptions options) {
  using std::chrono::milliseconds;
  const auto linger = std::chrono::duration_cast<milliseconds>(options.linger);
  if (linger == options.linger && (linger.count() == -1 || RestoreMax(linger) != linger))
    options.linger = std::chrono::microseconds::max();
  options.delivery_timeout = RestoreMax(options.delivery_timeout);
  return options;
}

}  // namespace varve::client

#endif  // VARVE_CLIENT_PRODUCER_PRODUCER_DURATIONS_H_
