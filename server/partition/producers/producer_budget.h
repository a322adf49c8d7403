// ProducerBudget: how many producers one replica may remember, and which ones it should forget.
#ifndef VARVE_SERVER_PARTITION_PRODUCERS_PRODUCER_BUDGET_H_
#define VARVE_SERVER_PARTITION_PRODUCERS_PRODUCER_BUDGET_H_

#include <memory>
#include <vector>

#include "absl/status/status.h"
#include "server/partition/producers/client_limits.h"

namespace varve::server {

class ClockWatch;

// The replica's share of the broker's limit, which it gives back when destroyed. Not thread-safe.
class ProducerBudget {
 public:
  explicit ProducerBudget(std::shared_ptr<ClientLimits> limits) : limits_(std::move(limits)) {}
  ProducerBudget(const ProducerBudget&) = delete;
  ProducerBudget& operator=(const ProducerBudget&) = delete;
  ~ProducerBudget() { SetCount(0); }

  void SetCount(size_t producers);
  [[nodiscard]] size_t count() const { return count_; }
  // OVERLOADED if there is no space for a new producer.
  [[nodiscard]] absl::Status AdmitNew() const;
  // Producers whose last append is before the result should be forgotten.
  [[nodiscard]] WallTime Cutoff(std::vector<WallTime> last_appends, ClockWatch& clock) const;
  // How often the leader should look for such producers.
  [[nodiscard]] Nanos review_interval() const;

 private:
  const std::shared_ptr<ClientLimits> limits_;
  size_t count_ = 0;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_PRODUCERS_PRODUCER_BUDGET_H_
