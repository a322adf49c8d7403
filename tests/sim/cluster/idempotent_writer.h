// IdempotentWriter: a client that numbers its records and sends each batch until it knows what
// became of it (docs/internals/idempotence.md, "What the client does").
#ifndef VARVE_TESTS_SIM_CLUSTER_IDEMPOTENT_WRITER_H_
#define VARVE_TESTS_SIM_CLUSTER_IDEMPOTENT_WRITER_H_

#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <string>

#include "tests/sim/cluster/world.h"

namespace varve::clustersim {

// Up to five batches of a partition are under way; one that may or may not be in the log is sent
// again, unchanged, and those behind it, too. So every batch is acknowledged in the end, unless its
// topic goes; the oracle sees to it that it is there once.
class IdempotentWriter {
 public:
  explicit IdempotentWriter(World& world) : world_(world) {}

  // Begins another batch, somewhere.
  void Write();
  // Sends what has to be sent again.
  void Repeat();
  // A batch that is not acknowledged, and what it was told last; empty when there is none.
  [[nodiscard]] std::string Outstanding() const;
  [[nodiscard]] uint64_t repeated() const { return repeated_; }

 private:
  struct Batch {
    BatchNumber number = 0;
    std::string bytes;
    uint32_t records = 0;
    bool under_way = false;
    std::optional<Offset> base;  // acknowledged
    bool sent = false;
    bool sent_as_first = false;  // All earlier batches were acknowledged before its last attempt.
    absl::Status told;           // last
  };
  struct Stream {
    int32_t next_sequence = 0;
    std::deque<std::shared_ptr<Batch>> batches;  // not all acknowledged up to here
    Offset end;                                  // of what was acknowledged
  };
  void AskForId();
  void Send(const Place& place, Stream& stream);
  void SendOne(const Place& place, const std::shared_ptr<Batch>& batch);
  void OnAnswer(const Place& place, size_t node, const std::shared_ptr<Batch>& batch,
                const absl::StatusOr<server::ProduceReply>& reply);
  void Forget(const Place& place);

  World& world_;
  std::optional<int64_t> producer_;
  bool asking_ = false;
  std::map<Place, Stream> streams_;
  uint64_t repeated_ = 0;
};

}  // namespace varve::clustersim

#endif  // VARVE_TESTS_SIM_CLUSTER_IDEMPOTENT_WRITER_H_
