// RouteCache: this broker's copy of the exchanges and bindings.
#ifndef VARVE_SERVER_QUEUES_SERVICE_ROUTE_CACHE_H_
#define VARVE_SERVER_QUEUES_SERVICE_ROUTE_CACHE_H_

#include <cstdint>
#include <map>
#include <utility>
#include <vector>

#include "server/queues/routes/route_table.h"
#include "server/queues/service/leader_calls.h"

namespace varve::server::queueing {

// Confined to the service's shard. It renews its lease only while it is used.
class RouteCache {
 public:
  RouteCache(const ServiceParts& parts, LeaderCalls& calls) : parts_(parts), calls_(calls) {}

  // Whether the table has every change that was answered, on any broker, by the time `since`.
  [[nodiscard]] bool IsCurrent(MonoTime since);
  // Runs `done` when the table is current as of this call, perhaps at once.
  void WhenCurrent(StatusDone done);
  [[nodiscard]] const routes::RouteTable& table() const { return table_; }

  // Sends a change to the leader.
  void Change(pb::RouteRequest request, StatusDone done);
  // Removes the bindings of a deleted queue.
  void DropQueue(uint64_t queue_id, StatusDone done);
  // The same for a queue that a publish did not find. Calls for one queue share a request, and
  // `done` may be null.
  void NoteMissingQueue(uint64_t queue_id, StatusDone done = nullptr);
  void OnRevoked();

 private:
  void Sync();
  void OnSynced(MonoTime asked, const absl::Status& status, const pb::RouteUpdate& update);

  const ServiceParts& parts_;
  LeaderCalls& calls_;
  routes::RouteTable table_;
  uint64_t version_ = 0;
  MonoTime current_until_;
  bool syncing_ = false;
  bool revoked_ = false;  // during this sync, whose lease is therefore void
  std::vector<std::pair<MonoTime, StatusDone>> waiting_;
  std::map<uint64_t, std::vector<StatusDone>> dropping_;  // by queue
};

}  // namespace varve::server::queueing

#endif  // VARVE_SERVER_QUEUES_SERVICE_ROUTE_CACHE_H_
