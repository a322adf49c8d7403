// Rebalancer: keeps the rebalancing plan current, and starts its moves a few at a time.
#ifndef VARVE_SERVER_CONTROLLER_REBALANCER_H_
#define VARVE_SERVER_CONTROLLER_REBALANCER_H_

#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "common/env/clock.h"
#include "server/api/status_messages.h"
#include "server/cluster/catalogue.h"
#include "server/controller/move_progress.h"
#include "server/controller/rebalance_plan.h"
#include "server/controller/replica_mover.h"
#include "server/controller/slicer.h"

namespace varve::v1 {
class RebalanceReply;
class RebalanceRequest;
}  // namespace varve::v1

namespace varve::server {

struct RebalanceMetrics;

// Confined to the metadata partition's shard, and used only while this broker is the controller.
// The plan is in memory: the next controller computes its own from the target assignments. A move
// is durable once it has started, and so are a pause and the limits. Below kPlacementFeatureLevel
// the rebalancer does nothing.
class Rebalancer {
 public:
  using Busy = std::function<bool(TopicId)>;

  // All must outlive the rebalancer.
  Rebalancer(ReplicaMover& mover, const Catalogue& catalogue, const ClusterView& view,
             const ClusterLoad& load, const Clock& clock, Executor& shard,
             RebalanceMetrics& metrics);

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
  // Whether Control must wait for other changes in flight.
  [[nodiscard]] bool MustWait(const v1::RebalanceRequest& request, const Busy& busy) const;
  // Records a pause, its end, a cancellation or new limits, in one step.
  void Control(const v1::RebalanceRequest& request, ReplicaMover::Done done);
  // Answers from a plan that is current, or was started after the request arrived. Returns null
  // until there is one, and the caller asks again. `plans_before` is plans_started() at the
  // arrival.
  std::optional<v1::RebalanceReply> Describe(uint64_t plans_before);
  [[nodiscard]] uint64_t plans_started() const { return plans_started_; }
  // Appends `repair_waiting` if a replica cannot be replaced for lack of space or during a pause,
  // and the note `rebalance_paused`.
  void AddConditions(std::vector<Condition>* out) const;

  // Whether the plan is to be carried out, apart from a pause.
  [[nodiscard]] bool automatic() const {
    return catalogue_.settings().Flag(ClusterSetting::kRebalanceAuto);
  }
  [[nodiscard]] bool enabled() const { return automatic() || requested_; }
  // The brokers that have been silent for too long. In maintenance, they keep their replicas.
  [[nodiscard]] const std::set<NodeId>& dead() const { return dead_; }
  // Whether it is enabled and no broker is expected back.
  [[nodiscard]] bool steady() const;

 private:
  enum class Standing : uint8_t { kLive, kDown, kDead, kLeaving, kMaintenance };
  struct Proposal {
    std::vector<EntityChange> changes;
    std::vector<Event> events;  // emitted once the changes are applied
  };

  [[nodiscard]] bool running() const { return enabled() && !mover_.control().paused; }
  Brokers LookAtBrokers();
  [[nodiscard]] bool HasLeader(GroupId group) const;
  [[nodiscard]] bool PlanIsOld(const Brokers& brokers) const;
  // Replaces the plan. No move starts in the meantime. `explains`: also finds `obstacles_`.
  Async<void> Replan(Brokers brokers, bool explains);
  Async<void> AdoptPlan(RebalancePlan& plan);
  [[nodiscard]] bool HasMoves() const;
  // Whether the plan has shown that there was nothing to move, and why, with the current brokers.
  [[nodiscard]] bool FoundNothingToMove() const;
  [[nodiscard]] bool CanDescribe(const Brokers& brokers, uint64_t plans_before) const;
  void DropPlan();
  // The replicas that each broker is receiving. Forgets the moves that have ended.
  std::map<NodeId, size_t> CountIncoming(const std::set<GroupId>& moving);
  [[nodiscard]] bool IsStillValid(const PlannedMove& move, const PartitionPlacement& now,
                                  const Brokers& brokers) const;
  void StartMoves(Brokers brokers, std::map<NodeId, size_t> incoming, const Busy& busy);
  // The changes that take the plan's moves in progress back, where `chosen` holds.
  [[nodiscard]] Proposal Undone(const Brokers& brokers, const std::string& why,
                                absl::FunctionRef<bool(const Catalogue::GroupAt&)> chosen) const;
  void UndoOverfillingMoves(const Brokers& brokers, const Busy& busy);
  // No move starts until the proposal has ended.
  void Propose(Proposal proposal, ReplicaMover::Done done);
  [[nodiscard]] MoveProgress::Move ProgressOf(const PartitionPlacement& placement) const;
  void NoteProgress(const Brokers& brokers, const std::set<GroupId>& moving);
  void RecordInferredPins(const Brokers& brokers, const Busy& busy);
  void DescribeBrokers(v1::RebalanceReply* reply) const;
  void DescribeMoves(v1::RebalanceReply* reply) const;
  [[nodiscard]] std::vector<std::string> FindObstacles(const Brokers& brokers) const;

  ReplicaMover& mover_;
  const Catalogue& catalogue_;
  const ClusterView& view_;
  const ClusterLoad& load_;
  const Clock& clock_;
  RebalanceMetrics& metrics_;

  MonoTime began_;
  bool requested_ = false;
  std::optional<std::string> pins_after_;  // the topics after this one may have inferred pins
  bool proposing_ = false;                 // moves are proposed and not yet applied
  std::map<NodeId, std::pair<Standing, std::string>> standings_;  // with the rack
  std::set<NodeId> dead_;

  // The moves that have not started, by the first broker that receives a replica.
  std::map<NodeId, std::deque<PlannedMove>> waiting_;
  size_t planned_ = 0;
  std::map<GroupId, MoveReason> started_;
  std::vector<GroupId> lacking_space_;
  std::optional<std::vector<std::string>>
      obstacles_;  // of an empty plan that a request has started
  MoveProgress progress_;
  // What the plan was computed from.
  std::set<NodeId> changed_;  // the brokers whose standing has changed since
  Index revision_;
  Disks disks_;
  uint64_t view_changes_ = 0;
  uint64_t partitions_ = 0;
  bool lacked_leaders_ = false;
  bool limited_by_space_ = false;
  MonoTime planned_at_;
  bool stale_ = true;
  MonoTime next_plan_;
  MonoTime settled_;  // no move starts earlier
  MonoTime next_requested_plan_;
  uint64_t plans_started_ = 0;
  Slicer slicer_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_CONTROLLER_REBALANCER_H_
