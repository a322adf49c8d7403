// LossHorizon: until when the batches that a log has lost were appended.
#ifndef VARVE_SERVER_PARTITION_PRODUCERS_LOSS_HORIZON_H_
#define VARVE_SERVER_PARTITION_PRODUCERS_LOSS_HORIZON_H_

#include <functional>
#include <optional>
#include <utility>

#include "common/env/lifetime.h"
#include "common/log/derived_state.h"
#include "storage/partition_log.h"

namespace varve::server {

// No sequence tells the retry of a producer's lost first batch from a new batch, but a batch that
// was created after this time is no retry. Confined to the log's shard.
class LossHorizon {
 public:
  // A partition recognises retries for at least this long (docs/internals/idempotence.md).
  static constexpr int64_t kRetryWindowMs = 15 * int64_t{60'000};

  // The log must outlive this object. `found` is called when Find has a new answer.
  LossHorizon(storage::PartitionLog& log, std::function<void()> found)
      : log_(log), found_(std::move(found)) {}

  // Returns 0 if the state has skipped nothing, and nullopt while the log is being read.
  std::optional<WallTime> Find(const StateItems& items);

 private:
  storage::PartitionLog& log_;
  const std::function<void()> found_;
  Offset end_;  // of the skipped entries to which `time_` belongs
  std::optional<WallTime> time_;
  Lifetime lifetime_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_PRODUCERS_LOSS_HORIZON_H_
