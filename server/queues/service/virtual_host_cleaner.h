// VirtualHostCleaner: removes the queues and routes of deleted virtual hosts.
#ifndef VARVE_SERVER_QUEUES_SERVICE_VIRTUAL_HOST_CLEANER_H_
#define VARVE_SERVER_QUEUES_SERVICE_VIRTUAL_HOST_CLEANER_H_

#include <map>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "server/api/queue_types/virtual_host.h"
#include "server/api/virtual_hosts.h"
#include "server/queues/service/queue_backend.h"

namespace varve::server::queueing {

// A virtual host is gone once the metadata says so, and nobody can name its contents afterwards.
// The broker that took the request removes them at once. If it fails to, or if a late client adds
// something, the leaders of @queues and @routes find what is left. So the cleaner needs no durable
// state. Confined to its shard.
class VirtualHostCleaner {
 public:
  using Done = absl::AnyInvocable<void(absl::StatusOr<RemovedContents>)>;

  explicit VirtualHostCleaner(QueueBackend& backend) : backend_(backend) {}

  // `host` must have been deleted. `done` may run within the call.
  void Remove(const queues::VirtualHost& host, Done done);
  // Looks for leftovers among the queues of a partition that this broker leads.
  void Inspect(const std::vector<pb::QueueInfo>& led);
  void Tick(MonoTime now);

 private:
  void Suspect(const queues::VirtualHost& host);
  void InspectRoutes(MonoTime now);

  QueueBackend& backend_;
  std::map<queues::VirtualHost, MonoTime> due_;
  bool removing_ = false;
  MonoTime inspect_routes_at_;
};

}  // namespace varve::server::queueing

#endif  // VARVE_SERVER_QUEUES_SERVICE_VIRTUAL_HOST_CLEANER_H_
