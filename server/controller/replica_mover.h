// ReplicaMover: sees to it that every partition gets its replicas back where they should be.
#ifndef VARVE_SERVER_CONTROLLER_REPLICA_MOVER_H_
#define VARVE_SERVER_CONTROLLER_REPLICA_MOVER_H_

#include <functional>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "common/env/clock.h"
#include "common/env/lifetime.h"
#include "server/cluster/broker_settings.h"
#include "server/controller/cluster_load.h"
#include "server/controller/metadata_fold.h"
#include "server/controller/placement.h"
#include "server/controller/slicer.h"

namespace varve::server {

// The controller's part that moves replicas. Confined to the metadata partition's shard; what it
// is called for happens only while this broker decides.
//
// It sets goals in the metadata and never touches a group: the leader of each group brings it
// there and reports. A partition that is being moved keeps the list of replicas that leave; they
// are told to remove their data in the same decision that records that the goal is reached.
class ReplicaMover {
 public:
  using Done = absl::AnyInvocable<void(absl::Status)>;
  // Decides; OK when the fold has it.
  using Propose = std::function<void(std::vector<EntityChange>, Done)>;

  ReplicaMover(const MetadataFold& fold, const Catalogue& catalogue, const ClusterView& view,
               const ClusterLoad& load, const BrokerSettings& settings, const Clock& clock,
               Executor& shard, Propose propose);

  // A new leadership: nothing is under way.
  void Begin();
  // This broker is no longer the controller.
  void End() { slicer_.Cancel(); }
  // The next Review looks at what the entry has changed; at all topics if that is a broker.
  void Notice(const MetadataChanges& changes);
  // Decides what is to be moved, a bounded number of partitions at a time; called now and then.
  // Leaves alone topics for which `busy` is true.
  void Review(const std::function<bool(TopicId)>& busy);
  // Whether a change of the topic's placements is proposed and not yet folded: nobody else may
  // write about the topic then.
  [[nodiscard]] bool IsChanging(TopicId topic) const { return changing_.contains(topic); }

  // Proposes changes of partitions whose topics are neither busy nor changing. `done` is not called
  // once the mover is destroyed.
  void ProposePartitions(std::vector<EntityChange> changes, Done done);
  // Returns a callback for a proposal that emits the events on success, and then calls any `done`.
  [[nodiscard]] Done Announcing(std::vector<Event> events, Done done = {}) const;

  // Answered when what follows from the reports is decided, or nothing follows; OVERLOADED while
  // other changes are under way.
  void TakeReports(const std::vector<ReplicaReport>& reports,
                   const std::function<bool(TopicId)>& busy, Done done);
  // Brokers as a choice looks at them.
  [[nodiscard]] Brokers LookAtBrokers() const;
  [[nodiscard]] RebalanceControl control() const { return settings_.rebalance_control(); }
  [[nodiscard]] const SuspectReplicas& suspects() const { return suspects_; }
  // The partitions whose renewal found no disk with space at the last review.
  [[nodiscard]] const std::set<GroupId>& lacking_space() const { return lacking_space_; }

 private:
  [[nodiscard]] bool CanLose(GroupId group, ReplicaId replica) const;
  // Adds each topic that has a partition to renew to `unchecked_`.
  Async<void> FindTopicsToRenew();
  // How many more partitions may begin to move.
  [[nodiscard]] size_t FreeSlots(const Brokers& brokers) const;
  // Appends at most `slots` changes. Returns whether no partition of the topic needs one.
  bool RenewTopic(const TopicEntry& topic, size_t slots, Brokers* brokers,
                  std::vector<EntityChange>* changes, std::vector<Event>* events);
  void ReviewBrokers(const Brokers& brokers);
  [[nodiscard]] bool HasLeft(NodeId node) const;
  void ForgetRemovalsOfTheGone();
  void ProposeFor(const std::set<TopicId>& topics, std::vector<EntityChange> changes, Done done);
  // Replicas whose data is to go, of groups about which something was reported.
  using Removed = std::map<GroupId, std::vector<ReplicaId>>;
  std::vector<ReplicaId>& RemovedOf(GroupId group, Removed* removed) const;
  void OnGoalReached(const ReplicaReport& report, std::vector<EntityChange>* changes,
                     std::set<TopicId>* topics, Removed* removed, std::vector<Event>* events) const;
  void OnRemoved(const ReplicaReport& report, Removed* removed) const;

  const MetadataFold& fold_;
  const Catalogue& catalogue_;
  const ClusterView& view_;
  const ClusterLoad& load_;
  const BrokerSettings& settings_;
  const Clock& clock_;
  const Propose propose_;
  bool look_ = true;
  MonoTime next_look_;
  // The topics, by name, that may have a partition to renew. The others are not read.
  std::set<std::string> unchecked_;
  bool check_all_ = true;
  bool check_removals_ = true;  // a removal may be waiting for a broker that has left
  std::set<TopicId> changing_;
  bool reporting_ = false;  // a proposal that follows from reports is under way
  SuspectReplicas suspects_;
  std::set<GroupId> lacking_space_;
  std::set<NodeId> departing_;  // proposed to be gone
  Lifetime lifetime_;
  Slicer slicer_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_CONTROLLER_REPLICA_MOVER_H_
