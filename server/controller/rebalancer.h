// Rebalancer: keeps the rebalancing plan current, and starts its moves a few at a time.
#ifndef VARVE_SERVER_CONTROLLER_REBALANCER_H_
#define VARVE_SERVER_CONTROLLER_REBALANCER_H_

#include <deque>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "common/env/clock.h"
#include "server/api/rebalance_messages.h"
#include "server/controller/rebalance_plan.h"
#include "server/controller/rebalance_settings.h"
#include "server/controller/replica_mover.h"

namespace varve::server {

struct RebalanceMetrics;

// Confined to the metadata partition's shard, and used only while this broker is the controller.
// The plan is in memory: the next controller computes its own from the target assignments. A move
// is durable once it has started. Below kPlacementFeatureLevel the rebalancer does nothing.
class Rebalancer {
 public:
  using Busy = std::function<bool(TopicId)>;

  // All must outlive the rebalancer.
  Rebalancer(RebalanceSettings settings, ReplicaMover& mover, const Catalogue& catalogue,
             const ClusterView& view, const Clock& clock, RebalanceMetrics& metrics);

  // This broker has become the controller. A broker's silence counts from now at the earliest.
  void Begin();
  // This broker is no longer the controller.
  void End();
  // Called several times a second. Leaves alone the topics for which `busy` is true.
  void Review(const Busy& busy);

  // An operator has changed an assignment or a pin.
  void Invalidate() { stale_ = true; }
  // Carries out the plan until nothing is left to do, even if the automation is off.
  void Start();
  // Brings the plan up to date first.
  RebalanceReply Describe();

  [[nodiscard]] bool running() const { return settings_.automatic || requested_; }
  // The brokers whose replicas are to be rebuilt.
  [[nodiscard]] const std::set<NodeId>& dead() const { return dead_; }
  // Whether it is running and no broker is expected back.
  [[nodiscard]] bool steady() const;

 private:
  enum class Standing : uint8_t { kLive, kDown, kDead, kLeaving };

  Brokers LookAtBrokers();
  [[nodiscard]] bool HasLeader(GroupId group) const;
  [[nodiscard]] bool PlanIsOld() const;
  void Replan(const Brokers& brokers);
  void DropPlan();
  // The replicas that each broker is receiving. Forgets the moves that have ended.
  std::map<NodeId, size_t> CountIncoming(const std::set<GroupId>& moving);
  [[nodiscard]] bool IsStillValid(const PlannedMove& move, const PartitionPlacement& now,
                                  const Brokers& brokers) const;
  void StartMoves(const Brokers& brokers, std::map<NodeId, size_t> incoming, const Busy& busy);
  void RecordInferredPins(const Brokers& brokers, const Busy& busy);
  void DescribeBrokers(RebalanceReply* reply) const;
  void DescribeMoves(RebalanceReply* reply) const;

  const RebalanceSettings settings_;
  ReplicaMover& mover_;
  const Catalogue& catalogue_;
  const ClusterView& view_;
  const Clock& clock_;
  RebalanceMetrics& metrics_;

  MonoTime began_;
  bool requested_ = false;
  bool pins_recorded_ = false;
  bool proposing_ = false;  // moves are proposed and not yet applied
  std::map<NodeId, std::pair<Standing, std::string>> standings_;  // with the rack
  std::set<NodeId> dead_;

  // The moves that have not started, by the first broker that receives a replica.
  std::map<NodeId, std::deque<PlannedMove>> waiting_;
  size_t planned_ = 0;
  std::map<GroupId, MoveReason> started_;
  // What the plan was computed from.
  Index revision_;
  uint64_t view_changes_ = 0;
  uint64_t partitions_ = 0;
  bool lacked_leaders_ = false;
  bool stale_ = true;
  MonoTime next_plan_;
  MonoTime settled_;  // no move starts earlier
};

}  // namespace varve::server

#endif  // VARVE_SERVER_CONTROLLER_REBALANCER_H_
