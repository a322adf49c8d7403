#include "server/listeners/http/metrics/delivery_peaks.h"

#include <algorithm>

namespace varve::server {

void DeliveryPeaks::Raise(const Counters& queues) {
  const std::lock_guard lock(mutex_);
  std::erase_if(peaks_, [&queues](const auto& peak) { return !queues.contains(peak.first); });
  for (const auto& [queue, counters] : queues) {
    Peak& peak = peaks_[queue];
    peak.delivered = std::max<uint64_t>(peak.delivered, counters->delivered());
    peak.redelivered = std::max<uint64_t>(peak.redelivered, counters->redelivered());
    counters->set_delivered(peak.delivered);
    counters->set_redelivered(peak.redelivered);
  }
}

}  // namespace varve::server
