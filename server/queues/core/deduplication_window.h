// DeduplicationWindow: the message ids that one queue has seen recently.
#ifndef VARVE_SERVER_QUEUES_CORE_DEDUPLICATION_WINDOW_H_
#define VARVE_SERVER_QUEUES_CORE_DEDUPLICATION_WINDOW_H_

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "server/queues/core/step.h"
#include "varve/state/v1/queue_store.pb.h"

namespace varve::server::queues {

// The ids stay in the state store. Those of waiting publishes are looked up together before a
// step. A second record for each id, ordered by expiry, finds the ones to delete.
class DeduplicationWindow {
 public:
  DeduplicationWindow(Step& step, uint64_t queue) : step_(step), queue_(queue) {}
  void Restore(const pb::QueueDeduplicationProgress& progress) { progress_ = progress; }

  // After this read, the id is known until the end of the next step.
  void PlanLookup(const std::string& id, std::vector<StoreRead>* reads);
  [[nodiscard]] bool Knows(const std::string& id) const { return known_.contains(id); }
  // These two take an id that is not known for one that was never seen.
  [[nodiscard]] bool Contains(const std::string& id) const;
  void Add(const std::string& id, int64_t expiry_ms);

  // Deletes the expired ids that PlanReads has found.
  void Sweep();
  [[nodiscard]] bool wants_read() const;
  void PlanReads(std::vector<StoreRead>* reads);
  // When expired ids are worth a read; kNever if there are no ids.
  [[nodiscard]] int64_t next_sweep_ms() const;
  void EndStep() { known_.clear(); }
  void Save(pb::QueueDeduplicationProgress* progress) const;

  [[nodiscard]] uint64_t stored_bytes() const { return progress_.stored_bytes(); }

 private:
  [[nodiscard]] std::string SeenKey(std::string_view id) const;
  [[nodiscard]] std::string ExpiryKey(int64_t expiry_ms, std::string_view id) const;
  void Delete(int64_t expiry_ms, const std::string& id);

  Step& step_;
  const uint64_t queue_;
  pb::QueueDeduplicationProgress progress_;  // Its next_expiry_ms leaves out those in expired_.
  std::map<std::string, int64_t> known_;     // with the expiry; 0: not stored
  std::set<std::pair<int64_t, std::string>> expired_;
};

}  // namespace varve::server::queues

#endif  // VARVE_SERVER_QUEUES_CORE_DEDUPLICATION_WINDOW_H_
