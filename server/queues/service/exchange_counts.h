// ExchangeCounts: how many messages the clients of this broker have published to each exchange.
#ifndef VARVE_SERVER_QUEUES_SERVICE_EXCHANGE_COUNTS_H_
#define VARVE_SERVER_QUEUES_SERVICE_EXCHANGE_COUNTS_H_

#include <algorithm>
#include <cstddef>
#include <map>
#include <mutex>
#include <string>
#include <string_view>
#include <utility>

#include "absl/functional/function_ref.h"
#include "server/api/queue_service.h"

namespace varve::server::queueing {

// Thread-safe. The counts begin with the process.
class ExchangeCounts {
 public:
  // Whenever the names have doubled, it forgets those for which `exists` is false.
  void Add(std::string stored_name, size_t targets,
           absl::FunctionRef<bool(std::string_view)> exists) {
    const std::lock_guard lock(mutex_);
    if (counts_.size() >= sweep_at_) {
      std::erase_if(counts_, [&](const auto& entry) { return !exists(entry.first); });
      sweep_at_ = std::max(kFirstSweep, 2 * counts_.size());
    }
    ExchangeTraffic& traffic = counts_[std::move(stored_name)];
    ++traffic.published;
    traffic.routed += targets;
  }
  [[nodiscard]] std::map<std::string, ExchangeTraffic> Read() const {
    const std::lock_guard lock(mutex_);
    return counts_;
  }

 private:
  static constexpr size_t kFirstSweep = 256;

  mutable std::mutex mutex_;
  std::map<std::string, ExchangeTraffic> counts_;
  size_t sweep_at_ = kFirstSweep;
};

}  // namespace varve::server::queueing

#endif  // VARVE_SERVER_QUEUES_SERVICE_EXCHANGE_COUNTS_H_
