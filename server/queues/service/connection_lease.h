// The leases of one shard's sessions, as the listeners' threads see them.
#ifndef VARVE_SERVER_QUEUES_SERVICE_CONNECTION_LEASE_H_
#define VARVE_SERVER_QUEUES_SERVICE_CONNECTION_LEASE_H_

#include <array>
#include <atomic>
#include <cstdint>
#include <memory>
#include <utility>

#include "common/env/clock.h"
#include "server/api/delivery_lease.h"
#include "server/cluster/internal_topics.h"

namespace varve::server::queueing {

// Until when the session with each partition may keep its deliveries. Thread-safe.
class SessionLeases {
 public:
  void Renew(uint32_t partition, MonoTime until) { until_[partition] = until; }
  [[nodiscard]] MonoTime until(uint32_t partition) const { return until_[partition]; }

 private:
  std::array<std::atomic<MonoTime>, kQueuesPartitions> until_{};
};

// Counts one connection's unsettled deliveries from each partition. The connection's shard reports
// the changes, and any thread may call Expired.
class ConnectionLease final : public DeliveryLease {
 public:
  ConnectionLease(const Clock& clock, std::shared_ptr<const SessionLeases> sessions)
      : clock_(clock), sessions_(std::move(sessions)) {}

  void OnDelivered(uint32_t partition) { ++unsettled_[partition]; }
  void OnSettled(uint32_t partition) { --unsettled_[partition]; }
  // Must be called before those deliveries are settled, and before the next session has a lease.
  void OnSessionEnded(uint32_t partition) {
    if (unsettled_[partition] > 0) expired_ = true;
  }

  // The flag is read last, so that it covers a session that ends during the loop.
  bool Expired() override {
    for (uint32_t partition = 0; partition < kQueuesPartitions; ++partition)
      if (unsettled_[partition] > 0 && IsOver(partition)) expired_ = true;
    return expired_;
  }

 private:
  // A caller that is paused between the two readings must not take an old lease for the current
  // one.
  [[nodiscard]] bool IsOver(uint32_t partition) const {
    const MonoTime now = clock_.Now();
    return now >= sessions_->until(partition);
  }

  const Clock& clock_;
  const std::shared_ptr<const SessionLeases> sessions_;
  std::array<std::atomic<uint32_t>, kQueuesPartitions> unsettled_{};
  std::atomic<bool> expired_{false};
};

}  // namespace varve::server::queueing

#endif  // VARVE_SERVER_QUEUES_SERVICE_CONNECTION_LEASE_H_
