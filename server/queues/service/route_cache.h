// RouteCache: one shard's access to the exchanges and bindings.
#ifndef VARVE_SERVER_QUEUES_SERVICE_ROUTE_CACHE_H_
#define VARVE_SERVER_QUEUES_SERVICE_ROUTE_CACHE_H_

#include <cstdint>
#include <deque>
#include <map>
#include <utility>
#include <vector>

#include "server/queues/service/leader_calls.h"
#include "server/queues/service/shared_routes.h"

namespace varve::server::queueing {

// Confined to its shard.
class RouteCache {
 public:
  RouteCache(const ServiceParts& parts, LeaderCalls& calls, SharedRoutes& shared)
      : parts_(parts), calls_(calls), shared_(shared) {}

  // Whether the table has every change that was answered, on any broker, by the time `since`.
  [[nodiscard]] bool IsCurrent(MonoTime since) { return shared_.IsCurrent(since); }
  // Runs `done` when the table is current as of this call, perhaps at once. Callbacks run in
  // the order of the calls.
  void WhenCurrent(StatusDone done);
  [[nodiscard]] RouteView Read() const { return shared_.Read(parts_.index); }

  // Sends a change to the leader.
  void Change(pb::RouteRequest request, StatusDone done);
  // Removes the bindings of a deleted queue.
  void DropQueue(uint64_t queue_id, StatusDone done);
  // The same for a queue that a publish did not find. Calls for one queue share a request, and
  // `done` may be null.
  void NoteMissingQueue(uint64_t queue_id, StatusDone done = nullptr);
  void FailAll(const absl::Status& why);

 private:
  void Ask();
  void OnAnswer(size_t covered, const absl::Status& status);

  const ServiceParts& parts_;
  LeaderCalls& calls_;
  SharedRoutes& shared_;
  bool asking_ = false;
  std::deque<std::pair<MonoTime, StatusDone>> waiting_;
  std::map<uint64_t, std::vector<StatusDone>> dropping_;  // by queue
};

}  // namespace varve::server::queueing

#endif  // VARVE_SERVER_QUEUES_SERVICE_ROUTE_CACHE_H_
