// Sweeper: writes the tombstones for purged and deleted queues, a part in each step.
#ifndef VARVE_SERVER_QUEUES_CORE_SWEEPER_H_
#define VARVE_SERVER_QUEUES_CORE_SWEEPER_H_

#include <cstdint>
#include <deque>
#include <map>
#include <string>
#include <vector>

#include "server/queues/core/step.h"
#include "varve/state/v1/queue_store.pb.h"

namespace varve::server::queues {

// The ranges are stored, so a new leader continues where the old one stopped.
class Sweeper {
 public:
  explicit Sweeper(Step& step) : step_(step) {}
  void Restore(uint64_t number, pb::QueueGarbageValue range);

  // No key of [from, to) may be written again.
  void Add(std::string from, std::string to);
  [[nodiscard]] bool has_work() const { return !ranges_.empty(); }
  void PlanReads(std::vector<StoreRead>* reads);
  void Advance();

 private:
  Step& step_;
  std::map<uint64_t, pb::QueueGarbageValue> ranges_;
  std::deque<std::string> keys_;  // read from the first range
  bool read_to_end_ = false;
};

}  // namespace varve::server::queues

#endif  // VARVE_SERVER_QUEUES_CORE_SWEEPER_H_
