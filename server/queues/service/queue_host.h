// QueueHost: everything that a broker runs for queues.
#ifndef VARVE_SERVER_QUEUES_SERVICE_QUEUE_HOST_H_
#define VARVE_SERVER_QUEUES_SERVICE_QUEUE_HOST_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "common/base/types.h"
#include "common/env/clock.h"
#include "common/env/executor.h"
#include "server/api/queue_types/drops.h"
#include "server/api/queue_types/virtual_host.h"
#include "server/api/virtual_hosts.h"
#include "server/partition/coordinator.h"

namespace varve {
class FileSystem;
}
namespace varve::state::v1 {
class QueuePublish;
}
namespace varve::storage {
class StateStore;
}

namespace varve::server {

class BrokerService;
class Catalogue;
class ClusterView;
class Gate;
class PartitionHost;
class PeerClient;
class PendingForwards;
class QueueLink;
class QueueService;
class WorkPool;

// The references must outlive the host.
struct QueueHostParts {
  const Clock& clock;
  Gate& gate;
  const Catalogue& catalogue;
  const ClusterView& view;
  PartitionHost& partitions;
  BrokerService& broker;
  WorkPool& workers;
  PendingForwards& forwards;
  storage::StateStore& store;
  Executor& thread;   // of the service itself; should not be a shard
  Executor& flusher;  // These two may block.
  Executor& reader;
  FileSystem& files;
  std::string data_directory;
  NodeId self;
  uint64_t seed = 0;          // of session ids and generated names; different in each process
  QueueLink* link = nullptr;  // Both are null if the broker is alone.
  PeerClient* peer_client = nullptr;
  std::function<void(const queues::Drop&)> report_drop = nullptr;  // as in BrokerOptions
  // Whether another broker's process is known to have ended. Thread-safe.
  std::function<bool(NodeId)> has_stopped = nullptr;
};

// Runs the QueueService on the shards, and passes packets to them and to this broker's replicas of
// @queues and @routes. It posts no task and arms no timer until a client connects or such a replica
// is placed here. Thread-safe.
class QueueHost {
 public:
  using Removed = absl::AnyInvocable<void(absl::StatusOr<RemovedContents>)>;

  static std::unique_ptr<QueueHost> Make(const QueueHostParts& parts);
  virtual ~QueueHost() = default;

  virtual QueueService& service() = 0;
  // Null unless the partition is one of @queues or @routes. Call it on the partition's shard.
  virtual std::unique_ptr<Coordinator> MakeCoordinator(Partition& partition) = 0;
  // Removes the queues and routes of a deleted virtual host. `done` runs on a shard, unless the
  // service has stopped.
  virtual void RemoveVirtualHost(queues::VirtualHost host, Removed done) = 0;
  // Appends restored messages to the queue of this stored name, without routing or authorisation.
  // `done` gets the first refusal, and runs on a shard unless the service has stopped.
  virtual void Refill(std::string queue, std::vector<state::v1::QueuePublish> messages,
                      absl::AnyInvocable<void(absl::Status)> done) = 0;
  // Disconnects the clients and gives their deliveries back, for at most two seconds. The Gate must
  // be closed, and the partitions must still run. `done` runs on `thread` or within the call.
  virtual void Stop(Task done) = 0;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_QUEUES_SERVICE_QUEUE_HOST_H_
