// CompetingWriter: a client that appends only if the partition, or its keys, are as it has
// last seen them.
#ifndef VARVE_TESTS_SIM_CLUSTER_COMPETING_WRITER_H_
#define VARVE_TESTS_SIM_CLUSTER_COMPETING_WRITER_H_

#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "tests/sim/cluster/world.h"

namespace varve::clustersim {

// It checks that a success lies at the expected offset, and that a conflict names a current and
// committed end beyond it, so a writer at the end always succeeds. The oracle checks that no batch
// with a conflict is ever in a log, and that a batch passes no record of its keys.
class CompetingWriter {
 public:
  // Writer 0 has no producer id, and gives up a batch whose outcome is unknown.
  CompetingWriter(World& world, uint32_t number)
      : world_(world), number_(number), idempotent_(number > 0) {}

  // Repeats the pending append, or begins a new one if `working`.
  void Act(bool working);
  [[nodiscard]] bool done() const { return !pending_; }

 private:
  struct Pending {
    Place place;
    BatchNumber number = 0;
    std::string batch;
    server::ConditionScope scope = server::ConditionScope::kPartition;
  };
  void RequestProducerId();
  void Begin(const Place& place);
  std::string DrawKey();
  void Send();
  void OnResult(size_t node, Offset known_end, const server::ProduceResult& result);
  void OnConflict(size_t node, Offset known_end, const absl::Status& conflict);

  World& world_;
  const uint32_t number_;
  const bool idempotent_;
  std::optional<int64_t> producer_;
  int32_t next_sequence_ = 0;
  bool waiting_ = false;
  std::map<Place, server::AppendCondition> ends_;
  std::optional<Pending> pending_;
};

}  // namespace varve::clustersim

#endif  // VARVE_TESTS_SIM_CLUSTER_COMPETING_WRITER_H_
