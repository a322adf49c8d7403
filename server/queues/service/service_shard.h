// ServiceShard: the part of the queue service that runs on one shard.
#ifndef VARVE_SERVER_QUEUES_SERVICE_SERVICE_SHARD_H_
#define VARVE_SERVER_QUEUES_SERVICE_SERVICE_SHARD_H_

#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "server/queues/service/client_registry.h"
#include "server/queues/service/virtual_host_cleaner.h"

namespace varve::server {
class PartitionHost;
}

namespace varve::server::queueing {

// The queues of one partition at one moment. They are serialized, which takes a tenth of the
// memory.
struct QueueSurvey {
  std::vector<std::string> queues;
  size_t memory_bytes = 0;  // of the queues at their leader
};

// When the periodic work is due next. It is the same moment on every shard, so that one step of a
// leader answers the heartbeats of all sessions of a broker.
MonoTime NextServiceTick(MonoTime now);

// Serves some of the broker's connections, over sessions of its own. It also does the leading
// broker's work for the partitions of @queues that run on its shard. Confined to that shard, except
// for `parts` and `survey`.
class ServiceShard {
 public:
  // The references must outlive it.
  ServiceShard(ServiceParts parts, SharedRoutes& routes, PartitionHost& partitions, uint64_t seed);

  // Does the periodic work, from now on.
  void Tick();
  // The two steps of a stop, each of which takes at most a second. CloseClients disconnects the
  // clients and lets their publishes and settlements finish. Leave ends the sessions, and no task
  // of the service runs on this shard afterwards.
  void CloseClients(Task done);
  void Leave(Task done);

  [[nodiscard]] const ServiceParts& parts() const { return parts_; }
  // The last survey of one of its partitions, or null.
  [[nodiscard]] std::shared_ptr<const QueueSurvey> survey(uint32_t partition) const;
  QueueBackend& backend() { return backend_; }
  ClientRegistry& registry() { return registry_; }
  VirtualHostCleaner& cleaner() { return cleaner_; }

 private:
  void Survey(uint32_t partition);
  void Await(absl::AnyInvocable<bool()> condition, MonoTime deadline, Task done);

  const ServiceParts parts_;
  PartitionHost& partitions_;
  QueueBackend backend_;
  ClientRegistry registry_{backend_};
  VirtualHostCleaner cleaner_{backend_};
  uint64_t security_revision_ = 0;
  std::array<MonoTime, kQueuesPartitions> survey_at_{};

  mutable std::mutex surveys_mutex_;
  std::array<std::shared_ptr<const QueueSurvey>, kQueuesPartitions> surveys_;
};

}  // namespace varve::server::queueing

#endif  // VARVE_SERVER_QUEUES_SERVICE_SERVICE_SHARD_H_
