// CompetingWriter: a client that appends only at the end that it has last seen.
#ifndef VARVE_TESTS_SIM_CLUSTER_COMPETING_WRITER_H_
#define VARVE_TESTS_SIM_CLUSTER_COMPETING_WRITER_H_

#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "tests/sim/cluster/world.h"

namespace varve::clustersim {

// It checks that a success lies at the expected offset, and that a conflict names a current and
// committed end beyond it. The oracle checks that no batch with a conflict is ever in a log.
class CompetingWriter {
 public:
  // Without a producer id, the writer gives up a batch whose outcome is unknown.
  CompetingWriter(World& world, bool idempotent) : world_(world), idempotent_(idempotent) {}

  // Repeats the pending append, or begins a new one if `working`.
  void Act(bool working);
  [[nodiscard]] bool done() const { return !pending_; }

 private:
  struct Pending {
    Place place;
    BatchNumber number = 0;
    std::string batch;
  };
  void RequestProducerId();
  void Begin(const Place& place);
  void Send();
  void OnResult(size_t node, Offset known_end, const server::ProduceResult& result);
  void OnConflict(size_t node, Offset known_end, const absl::Status& conflict);

  World& world_;
  const bool idempotent_;
  std::optional<int64_t> producer_;
  int32_t next_sequence_ = 0;
  bool waiting_ = false;
  std::map<Place, server::AppendCondition> ends_;
  std::optional<Pending> pending_;
};

}  // namespace varve::clustersim

#endif  // VARVE_TESTS_SIM_CLUSTER_COMPETING_WRITER_H_
