// QueueCoordinator: runs the queues of one partition of @queues.
#ifndef VARVE_SERVER_QUEUES_COORDINATOR_QUEUE_COORDINATOR_H_
#define VARVE_SERVER_QUEUES_COORDINATOR_QUEUE_COORDINATOR_H_

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "common/env/clock.h"
#include "common/env/executor.h"
#include "common/env/file_system.h"
#include "server/api/queue_types/drops.h"
#include "server/partition/coordinator.h"
#include "server/queues/core/queue_clock.h"
#include "storage/state_store/state_store.h"
#include "varve/state/v1/queue_session.pb.h"

namespace varve::server {

struct QueueCoordinatorParts {
  PartitionId partition;  // its number within @queues, below 256
  storage::StateStore& store;
  const Clock& clock;
  Executor& flusher;  // may block for long
  Executor& reader;   // reads the store; publishes wait for it, so it should not be the flusher
  // Carries events to the session's broker, in order or not at all. It is called on the shard and
  // must not call the coordinator from within.
  std::function<void(NodeId node, state::v1::QueueSessionEvents events)> send;
  Nanos flush_interval = 5 * kSecond;  // of the stored state, when it has changed
  // Publishes are refused while the disk of `directory` is nearly full. Null: they never are.
  FileSystem* files = nullptr;
  std::string directory = {};
  // Gets the drops of each step once it is committed. It is called on the shard.
  std::function<void(std::vector<queues::Drop>)> count_drops;
  std::function<queues::QueueTimes()> times;
  std::function<size_t()> memory_bytes;               // MemoryPlan::total
  std::function<size_t()> memory_budget = nullptr;    // for the partition's queues; null: no limit
  std::function<bool(NodeId)> has_stopped = nullptr;  // as in QueueHostParts
};

// Confined to the partition's shard. Every replica applies the log to the state store, and the
// leader serves sessions as varve/state/v1/queue_session.proto describes.
class QueueCoordinator : public Coordinator {
 public:
  // A replica that cannot serve the request answers with an error event, such as NOT_LEADER.
  virtual void Receive(state::v1::QueueSessionRequest request) = 0;
  // Another broker has reported a nearly full disk. If it has a replica, publishes are refused.
  virtual void NoteLowDisk(NodeId node) = 0;
  // Visits the partition's queues if this replica leads it, for metrics and conditions. Returns the
  // memory that they take.
  virtual size_t VisitQueues(absl::FunctionRef<void(state::v1::QueueInfo)> visit) const = 0;
};

// Returns a started coordinator. The partition and the parts must outlive it.
std::unique_ptr<QueueCoordinator> StartQueueCoordinator(Partition& partition,
                                                        QueueCoordinatorParts parts);

}  // namespace varve::server

#endif  // VARVE_SERVER_QUEUES_COORDINATOR_QUEUE_COORDINATOR_H_
