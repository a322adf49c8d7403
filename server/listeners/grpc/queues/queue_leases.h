// QueueLeases: when each unsettled delivery of one channel returns to its queue.
#ifndef VARVE_SERVER_LISTENERS_GRPC_QUEUES_QUEUE_LEASES_H_
#define VARVE_SERVER_LISTENERS_GRPC_QUEUES_QUEUE_LEASES_H_

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "common/env/clock.h"

namespace varve::server {

// Not thread-safe. A delivery is named by its tag.
class QueueLeases {
 public:
  // Starts or renews a lease.
  void Set(uint64_t tag, MonoTime end) {
    Remove(tag);
    ends_.emplace(tag, end);
    by_end_.emplace(end, tag);
  }
  void Remove(uint64_t tag) {
    if (const auto lease = ends_.extract(tag)) by_end_.erase({lease.mapped(), tag});
  }
  // Removes the leases that have ended by `now`.
  std::vector<uint64_t> TakeExpired(MonoTime now) {
    std::vector<uint64_t> tags;
    while (!by_end_.empty() && by_end_.begin()->first <= now) {
      tags.push_back(by_end_.begin()->second);
      Remove(tags.back());
    }
    return tags;
  }

  [[nodiscard]] bool contains(uint64_t tag) const { return ends_.contains(tag); }
  [[nodiscard]] bool empty() const { return ends_.empty(); }
  [[nodiscard]] std::optional<MonoTime> first_end() const {
    return empty() ? std::nullopt : std::optional(by_end_.begin()->first);
  }

 private:
  std::map<uint64_t, MonoTime> ends_;
  std::set<std::pair<MonoTime, uint64_t>> by_end_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_GRPC_QUEUES_QUEUE_LEASES_H_
