// RouteCoordinator: runs the partition of @routes.
#ifndef VARVE_SERVER_QUEUES_SERVICE_ROUTE_COORDINATOR_H_
#define VARVE_SERVER_QUEUES_SERVICE_ROUTE_COORDINATOR_H_

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "common/env/lifetime.h"
#include "server/partition/coordinator.h"
#include "server/partition/log/shard_timer.h"
#include "server/partition/state_machine/decision_log.h"
#include "server/queues/routes/route_core.h"
#include "server/queues/service/policy_distributor.h"
#include "server/queues/service/service_parts.h"

namespace varve::server::queueing {

// How long a broker may route with its copy of the table after it has asked for the changes.
inline constexpr Nanos kRouteLease = 500 * kMillisecond;

struct RouteCoordinatorParts {
  storage::StateStore& store;
  const Clock& clock;
  Executor& flusher;
  const ClusterView& view;
  std::function<void(NodeId to, pb::LinkPacket packet)> send;
  std::function<void(PolicySnapshot, StatusDone)> distribute;  // as PolicyDistributor::Distribute
  std::function<void()> note_change;                           // as SharedRoutes::NoteChange
};

// Confined to the partition's shard. The leader answers a change when it is committed and no broker
// can still route without it: every older lease has been given up or has expired. A change of
// policies must also have reached every partition of @queues.
class RouteCoordinator final : public Coordinator {
 public:
  RouteCoordinator(Partition& partition, RouteCoordinatorParts parts);

  void Start() { log_.Start(); }
  void Stop() override;
  // Takes change_routes and sync_routes, and sends the result to `from`.
  void Receive(NodeId from, pb::LinkCall call);

 private:
  struct Lease {
    uint64_t version = 0;  // that the holder has at least
    uint64_t call = 0;     // that it was last granted to
    MonoTime until;
    bool revoked = false;
  };
  struct Waiting {
    NodeId from;
    uint64_t call = 0;
    uint64_t version = 0;
  };
  absl::StatusOr<std::unique_ptr<routes::RouteCore>> Load(StoredFold& fold);
  void Change(NodeId from, pb::LinkCall call);
  void Sync(NodeId from, uint64_t call, const pb::LinkSyncRoutes& request);
  void Confirm(StatusDone done);
  void AwaitHolders(const Waiting& change, std::optional<PolicySnapshot> policies);
  void AnswerWaiting();
  void Answer(NodeId to, uint64_t call, const absl::Status& status, pb::RouteUpdate update = {});

  Partition& partition_;
  const RouteCoordinatorParts parts_;
  std::map<NodeId, Lease> leases_;
  MonoTime unknown_leases_until_;  // those that an earlier leader granted
  std::optional<uint64_t> noted_version_;
  std::vector<Waiting> waiting_;
  ShardTimer timer_;
  Lifetime lifetime_;
  DecisionLog<routes::RouteCore> log_;
};

}  // namespace varve::server::queueing

#endif  // VARVE_SERVER_QUEUES_SERVICE_ROUTE_COORDINATOR_H_
