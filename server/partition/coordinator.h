// Coordinator: who works on the log of an internal partition, beside its replica.
#ifndef VARVE_SERVER_PARTITION_COORDINATOR_H_
#define VARVE_SERVER_PARTITION_COORDINATOR_H_

#include <functional>
#include <memory>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "common/base/error.h"
#include "common/log/transaction_state.h"

namespace varve::server {

class Partition;
struct PartitionCensus;

// Confined to the partition's shard; destroyed before the partition is.
class Coordinator {
 public:
  virtual ~Coordinator() = default;
  // Answers what waits; nothing may be asked afterwards. Idempotent.
  virtual void Stop() = 0;
  // Adds what it has under way, if it decides now.
  virtual void AddTo(PartitionCensus* /*census*/) const {}
  // Ends a transaction in what the coordinator keeps; `done` with OK when that is durable. Only
  // those that take part in transactions know how.
  virtual void Mark(const TransactionMarker& /*marker*/,
                    absl::AnyInvocable<void(absl::Status)> done) {
    done(MakeError(Reason::INVALID_REQUEST, "this partition takes part in no transaction"));
  }
};

// Called for each partition that has been opened; null for those that need none.
using MakeCoordinator = std::function<std::unique_ptr<Coordinator>(Partition& partition)>;

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_COORDINATOR_H_
