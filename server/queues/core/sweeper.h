// Sweeper: writes the tombstones for purged and deleted queues, a part in each step.
#ifndef VARVE_SERVER_QUEUES_CORE_SWEEPER_H_
#define VARVE_SERVER_QUEUES_CORE_SWEEPER_H_

#include <cstdint>
#include <deque>
#include <map>
#include <string>
#include <vector>

#include "server/queues/core/shared_chunks.h"
#include "server/queues/core/step.h"
#include "varve/state/v1/queue_store.pb.h"

namespace varve::server::queues {

// The ranges are stored, so a new leader continues where the old one stopped.
class Sweeper {
 public:
  Sweeper(Step& step, SharedChunks& shared) : step_(step), shared_(shared) {}
  void Restore(uint64_t number, pb::QueueGarbageValue range);

  // No key of [from, to) may be written again.
  void Add(std::string from, std::string to);
  [[nodiscard]] bool has_work() const { return !ranges_.empty(); }
  void PlanReads(std::vector<StoreRead>* reads);
  void Advance();

 private:
  struct Garbage {
    std::string key;
    uint64_t shared = 0;  // the shared chunk that the record refers to
  };
  absl::Status AddKeys(std::vector<Row> rows);

  Step& step_;
  SharedChunks& shared_;
  std::map<uint64_t, pb::QueueGarbageValue> ranges_;
  std::deque<Garbage> keys_;  // read from the first range
  bool read_to_end_ = false;
};

}  // namespace varve::server::queues

#endif  // VARVE_SERVER_QUEUES_CORE_SWEEPER_H_
