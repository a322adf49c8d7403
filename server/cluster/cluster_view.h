// ClusterView: the brokers of the cluster and who leads what, for every thread to look up.
#ifndef VARVE_SERVER_CLUSTER_CLUSTER_VIEW_H_
#define VARVE_SERVER_CLUSTER_CLUSTER_VIEW_H_

#include <map>
#include <optional>
#include <set>
#include <shared_mutex>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "common/base/types.h"
#include "common/env/clock.h"
#include "common/env/event_sink.h"
#include "server/api/peer_service.h"
#include "server/cluster/failure_history.h"
#include "server/cluster/planned_restarts.h"

namespace varve::server {

// Thread-safe; reads take a shared lock for a map look-up. Brokers come from the fold of the
// metadata, leaders from this broker's own partitions and from the others' heartbeats.
class ClusterView {
 public:
  struct Leader {
    NodeId node;
    Term term;
  };

  ClusterView() = default;
  explicit ClusterView(EventSink& events) : events_(events) {}
  // The broker's sink, for all parts that act on this view.
  [[nodiscard]] EventSink& events() const { return events_; }

  void PutBroker(const BrokerInfo& broker);
  void RemoveBroker(NodeId node);
  [[nodiscard]] std::vector<BrokerInfo> brokers() const;  // by node
  [[nodiscard]] std::optional<BrokerInfo> FindBroker(NodeId node) const;

  // Whether the broker is to leave, and who takes its replicas (0: whoever has room).
  void SetLeaving(NodeId node, std::optional<NodeId> replacement);
  [[nodiscard]] std::optional<NodeId> LeavingFor(NodeId node) const;
  void SetMaintenance(NodeId node, bool maintenance);
  [[nodiscard]] bool InMaintenance(NodeId node) const;

  // A later term wins; of one term the first says who leads.
  void NoteLeader(GroupId group, NodeId node, Term term);
  // The node says that it does not lead the group any more.
  void ForgetLeader(GroupId group, NodeId node);
  // A replica here does not hear the leader: until it does, or is gone, nobody is known to lead.
  // One that was removed from the group hears nobody, and the leader says nothing new.
  void DoubtLeader(GroupId group, NodeId node, bool doubted);
  [[nodiscard]] std::optional<Leader> LeaderOf(GroupId group) const;
  // Whether a live broker says that it leads the group, even if the replica here doubts that.
  [[nodiscard]] bool HasLiveLeader(GroupId group) const;
  // Groups per leading node, without those of internal partitions.
  [[nodiscard]] std::map<NodeId, uint64_t> LeaderCounts() const;

  // Whether the node's heartbeats arrive; this broker itself always lives.
  void SetLive(NodeId node, bool live, MonoTime now = {});
  [[nodiscard]] bool IsLive(NodeId node) const;
  // When it ceased to live, as far as that was seen here.
  [[nodiscard]] std::optional<MonoTime> LostSince(NodeId node) const;
  // Takes the phase from each heartbeat of a peer.
  void NotePhase(NodeId node, ProcessPhase phase, MonoTime now);
  [[nodiscard]] RestartStage RestartStageOf(NodeId node, MonoTime now) const;
  // The brokers that should not lead now, because they keep failing. They are always a minority.
  [[nodiscard]] std::map<NodeId, LeadershipHold> LeadershipHolds(MonoTime now) const;
  // When another node last began or ceased to live.
  [[nodiscard]] std::optional<MonoTime> liveness_changed() const;
  // Grows whenever a group gets another leader, a doubt of one ends, or a node begins or ceases to
  // live.
  [[nodiscard]] uint64_t changes() const;

  // The highest feature level that the node's running process supports, from its heartbeats; 0
  // while the node is not live. The metadata may still describe the process before a downgrade.
  void NoteRunningLevel(NodeId node, uint32_t level, bool holds_upgrade = false);
  [[nodiscard]] uint32_t RunningLevel(NodeId node) const;
  // Whether the node supports less than kLeastFeatureLevel: by its latest heartbeat, or else by its
  // registration.
  [[nodiscard]] bool IsOutdated(NodeId node) const;
  // The first node whose latest heartbeat has said so.
  [[nodiscard]] std::optional<NodeId> FindRunningOutdated() const;
  // Whether the node's latest heartbeat said that it has upgrade.hold.
  [[nodiscard]] bool HoldsUpgrade(NodeId node) const;

  // Why a replica here cannot do what its leader could: NOT_LEADER with leader_node and
  // leader_address, or LEADER_UNKNOWN.
  [[nodiscard]] absl::Status NotLeader(GroupId group) const;

 private:
  // mutex_ held; null when nobody is known to lead.
  [[nodiscard]] const Leader* FindLeader(GroupId group) const;

  EventSink& events_ = NoEvents();
  mutable std::shared_mutex mutex_;
  std::map<NodeId, BrokerInfo> brokers_;
  std::map<NodeId, NodeId> leaving_;  // and its replacement
  std::set<NodeId> in_maintenance_;
  std::map<GroupId, Leader> leaders_;
  std::set<GroupId> doubts_;  // of these
  std::set<NodeId> live_;
  std::map<NodeId, MonoTime> lost_since_;
  FailureHistory failures_;
  PlannedRestarts restarts_;
  std::map<NodeId, uint32_t> running_levels_;
  std::map<NodeId, bool> holds_upgrade_;
  uint64_t changes_ = 0;
  std::optional<MonoTime> liveness_changed_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_CLUSTER_CLUSTER_VIEW_H_
