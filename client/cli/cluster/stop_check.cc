#include "client/cli/cluster/stop_check.h"

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "client/cli/cluster/replication_notes.h"
#include "client/cli/core/cluster_output.h"
#include "common/base/condition.h"
#include "common/base/strings.h"

namespace varve::cli {
namespace {

// A new leader calls every follower in sync for its first two seconds, however much it lacks.
constexpr uint64_t kMostLagBytes = uint64_t{64} << 20;
// A broker that has been silent for less than this may only be restarting or stalled.
constexpr uint64_t kBriefSilenceMs = 30'000;

bool IsUserTopic(const std::string& name) { return !name.empty() && !name.starts_with('@'); }

bool MayAnswerSoon(const PeerStatus& peer) {
  return peer.live || (peer.heard && peer.silent_ms < kBriefSilenceMs);
}

const PartitionStatus* ReplicaOn(const PartitionReport& report, uint32_t node) {
  const auto at = std::ranges::find(report.replicas, node, &PartitionStatus::node);
  return at == report.replicas.end() ? nullptr : &*at;
}

bool VotesOn(const PartitionStatus& leader, uint32_t node) {
  return std::ranges::any_of(leader.replicas, [node](const ReplicaStatus& replica) {
    return replica.node == node &&
           (replica.membership == "voter" || replica.membership == "leaving");
  });
}

// The brokers that may have been allowed to stop without regard to `node`, with the reason.
std::map<uint32_t, std::string> ReservedBefore(
    uint32_t node, const std::vector<MaintenanceReservation>& maintenance) {
  const auto own = std::ranges::find(maintenance, node, &MaintenanceReservation::node);
  std::map<uint32_t, std::string> reserved;
  for (const MaintenanceReservation& other : maintenance) {
    if (other.node == node) continue;
    if (own == maintenance.end()) {
      reserved[other.node] = "is in maintenance, and may stop at any time";
    } else if (own->order == 0 || other.order == 0) {
      reserved[other.node] = "is in maintenance too, and the order is unknown: turn one off";
    } else if (other.order <= own->order) {
      reserved[other.node] = "went into maintenance first, and may stop at any time";
    }
  }
  return reserved;
}

// Answers questions about the brokers of a snapshot, which must outlive it.
class SnapshotBrokers {
 public:
  // `node` is the broker that is to stop.
  SnapshotBrokers(const ClusterSnapshot& snapshot, uint32_t node)
      : cluster_(snapshot.cluster), reserved_(ReservedBefore(node, snapshot.maintenance)) {
    for (const BrokerStatus& broker : cluster_.brokers)
      if (broker.status.ok()) answered_[broker.node] = &broker;
    for (const BrokerStatus& broker : snapshot.survey.unanswered) answered_.erase(broker.node);
  }

  [[nodiscard]] bool IsReserved(uint32_t node) const { return reserved_.contains(node); }
  [[nodiscard]] const std::string& WhyReserved(uint32_t node) const { return reserved_.at(node); }

  // Null unless the broker has answered every question.
  [[nodiscard]] const BrokerStatus* Answered(uint32_t node) const {
    const auto at = answered_.find(node);
    return at == answered_.end() ? nullptr : at->second;
  }

  [[nodiscard]] bool IsFull(uint32_t node) const {
    return Answered(node) != nullptr && Answered(node)->directory_state == "full";
  }

  // A broker that answers and gets the heartbeats of `node`; 0 if there is none.
  [[nodiscard]] uint32_t ObserverOf(uint32_t node) const {
    for (const auto& [observer, broker] : answered_)
      for (const PeerStatus& peer : broker->peers)
        if (peer.node == node && peer.live) return observer;
    return 0;
  }

  [[nodiscard]] bool WasHeardLately(uint32_t node) const {
    for (const auto& [observer, broker] : answered_)
      for (const PeerStatus& peer : broker->peers)
        if (peer.node == node && MayAnswerSoon(peer)) return true;
    return false;
  }

  // How many replicas could take part in an election, including those that may be about to open.
  // `assigned` are the brokers that should have one.
  [[nodiscard]] size_t CountPossibleVoters(const PartitionReport& report,
                                           const std::vector<uint32_t>& assigned) const {
    std::set<uint32_t> nodes(assigned.begin(), assigned.end());
    for (const PartitionStatus& replica : report.replicas) nodes.insert(replica.node);
    return static_cast<size_t>(std::ranges::count_if(nodes, [&](uint32_t node) {
      const BrokerStatus* broker = Answered(node);
      if (broker == nullptr) return WasHeardLately(node);
      if (broker->directory_state == "failed") return false;
      const PartitionStatus* own = ReplicaOn(report, node);
      return own == nullptr ? broker->state != "serving" : own->role != "suspect";
    }));
  }

  // Why a broker that does not serve this client may still serve others; empty if it is down.
  [[nodiscard]] std::string WhyNotDown(uint32_t node) const {
    if (const uint32_t observer = ObserverOf(node); observer != 0)
      return StrCat("it does not describe its replicas, but node ", observer,
                    " still gets its heartbeats");
    const size_t observers = answered_.size() - answered_.count(node);
    if (2 * observers >= cluster_.brokers.size()) return "";
    return StrCat("it does not describe its replicas, and with only ", observers, " of ",
                  cluster_.brokers.size(),
                  " brokers answering, it may be cut off rather than down");
  }

  // Why the partition cannot rely on this voter; empty if it can. The leader's opinion may be
  // seconds old, so the voter's broker must confirm it. `needs_space`: a full disk is a flaw.
  [[nodiscard]] std::string FlawOf(const PartitionReport& report, const ReplicaStatus& voter,
                                   bool needs_space = true) const {
    const BrokerStatus* broker = Answered(voter.node);
    if (broker == nullptr) return "does not answer";
    if (IsReserved(voter.node)) return WhyReserved(voter.node);
    if (broker->state != "serving") return "is " + broker->state;
    if ((needs_space && IsFull(voter.node)) || broker->directory_state == "failed")
      return "has a " + broker->directory_state + " disk";
    const PartitionStatus* own = ReplicaOn(report, voter.node);
    if (own == nullptr || own->epoch != voter.epoch || own->role == "suspect")
      return "has no working replica";
    const bool current = voter.in_sync && (voter.state == "leader" || voter.state == "replicate") &&
                         voter.lag_bytes <= kMostLagBytes && own->term == report.leader()->term;
    return current ? "" : "is not in sync";
  }

 private:
  const ClusterStatus& cluster_;
  const std::map<uint32_t, std::string> reserved_;
  std::map<uint32_t, const BrokerStatus*> answered_;
};

// The links between serving brokers that work in both directions without a relay.
class DirectLinks {
 public:
  explicit DirectLinks(const ClusterStatus& cluster) {
    for (const BrokerStatus& broker : cluster.brokers) {
      if (!broker.status.ok() || broker.state != "serving") continue;
      nodes_.push_back(broker.node);
      std::set<uint32_t>& reached = reached_[broker.node];
      for (const PeerStatus& peer : broker.peers)
        if (peer.live) reached.insert(peer.node);
      for (const Condition& condition : broker.conditions)
        if (ConditionNamed(condition.code) == ConditionCode::kLinkRelayed)
          reached.erase(condition.node);
    }
  }

  // The pairs of brokers that have no link, and no other possible relay than `node`.
  [[nodiscard]] std::vector<std::pair<uint32_t, uint32_t>> BridgedOnlyBy(
      uint32_t node, const SnapshotBrokers& brokers) const {
    std::vector<std::pair<uint32_t, uint32_t>> pairs;
    for (const uint32_t a : nodes_) {
      for (const uint32_t b : nodes_) {
        const auto bridges = [&](uint32_t relay) {
          return !brokers.IsReserved(relay) && Works(a, relay) && Works(relay, b);
        };
        if (a < b && !Works(a, b) && bridges(node) && std::ranges::count_if(nodes_, bridges) == 1)
          pairs.emplace_back(a, b);
      }
    }
    return pairs;
  }

 private:
  [[nodiscard]] bool Works(uint32_t a, uint32_t b) const {
    return reached_.contains(a) && reached_.contains(b) && reached_.at(a).contains(b) &&
           reached_.at(b).contains(a);
  }

  std::vector<uint32_t> nodes_;
  std::map<uint32_t, std::set<uint32_t>> reached_;
};

struct StopDemand {
  std::string subject;
  size_t replicas = 0;  // that the partition has, or is about to get
  size_t min_insync = 1;
  std::vector<uint32_t> assigned = {};  // the brokers that should have a replica
};

// Whether the partition owes to `node` that enough voters have space for records. If it does not,
// it only has to keep serving readers and offset commits, which full disks can do.
bool DependsOnSpaceOf(uint32_t node, const SnapshotBrokers& brokers,
                      const PartitionStatus& leader) {
  size_t voters = 0, with_space = 0;
  for (const ReplicaStatus& replica : leader.replicas) {
    if (replica.membership != "voter") continue;
    ++voters;
    with_space += brokers.IsFull(replica.node) ? 0 : 1;
  }
  return !brokers.IsFull(node) && 2 * with_space > voters;
}

void CheckQuorumWithout(uint32_t node, const SnapshotBrokers& brokers,
                        const PartitionReport& report, const StopDemand& demand,
                        StopVerdict& verdict) {
  const bool needs_space = DependsOnSpaceOf(node, brokers, *report.leader());
  size_t voters = 0, in_sync = 0, left = 0;
  std::string flaws;
  for (const ReplicaStatus& replica : report.leader()->replicas) {
    if (replica.membership != "voter") continue;
    ++voters;
    in_sync += replica.in_sync ? 1 : 0;
    if (replica.node == node) continue;
    const std::string flaw = brokers.FlawOf(report, replica, needs_space);
    left += flaw.empty() ? 1 : 0;
    if (!flaw.empty()) flaws += StrCat("; node ", replica.node, " ", flaw);
  }
  if (voters < demand.replicas) flaws += "; more replicas are being added";
  const auto add = [&](std::vector<StopFinding>& list, const char* code, std::string cause) {
    list.push_back({code, demand.subject, std::move(cause)});
  };
  const std::string remaining = StrCat(left, " of ", voters, " voters would be in sync, ");
  const bool majority = 2 * left > voters;
  if (!majority && demand.replicas < kTolerantReplicas) {
    add(verdict.notes, "few_replicas",
        StrCat("with ", demand.replicas == 1 ? "one replica" : "two replicas",
               ", it is unavailable while the broker is down"));
  } else if (!majority) {
    add(verdict.obstacles, "no_majority", remaining + "which is no majority" + flaws);
  } else if (left < demand.min_insync && demand.min_insync >= demand.replicas) {
    add(verdict.notes, "all_replicas_required",
        "min.insync.replicas requires every replica, so writes fail while the broker is down");
  } else if (in_sync < demand.min_insync) {
    add(verdict.notes, "already_unavailable",
        "writes fail already, because fewer voters than min.insync.replicas are in sync");
  } else if (left < demand.min_insync) {
    add(verdict.obstacles, "below_min_insync",
        StrCat(remaining, "and min.insync.replicas is ", demand.min_insync, flaws));
  }
}

void CheckPartitionWithout(uint32_t node, const SnapshotBrokers& brokers,
                           const PartitionReport& report, const StopDemand& demand,
                           StopVerdict& verdict) {
  const PartitionStatus* leader = report.leader();
  const bool served = leader != nullptr && leader->serving;
  if (!served && 2 * brokers.CountPossibleVoters(report, demand.assigned) <= demand.replicas) {
    verdict.notes.push_back(
        {"already_unavailable", demand.subject, "too few of its replicas work to elect a leader"});
  } else if (!served) {
    verdict.obstacles.push_back({"leaderless", demand.subject, "no leader that answers serves it"});
  } else if (leader->configuration_change == "joint" ||
             leader->configuration_change == "uncommitted") {
    verdict.obstacles.push_back({"changing_voters", demand.subject, "its voters are changing"});
  } else if (VotesOn(*leader, node)) {
    CheckQuorumWithout(node, brokers, report, demand, verdict);
  }
}

// A move may end between the answer and the stop, so reservations also apply to its `goal`.
void CheckGoalWithout(uint32_t node, const SnapshotBrokers& brokers,
                      const std::vector<uint32_t>& goal, const StopDemand& demand,
                      StopVerdict& verdict) {
  if (goal.size() < kTolerantReplicas || std::ranges::count(goal, node) == 0) return;
  size_t left = goal.size() - 1;
  std::string reserved;
  for (const uint32_t other : goal) {
    if (!brokers.IsReserved(other)) continue;
    --left;
    reserved += StrCat("; node ", other, " ", brokers.WhyReserved(other));
  }
  const bool majority = 2 * left > goal.size();
  if (majority && (left >= demand.min_insync || demand.min_insync >= goal.size())) return;
  verdict.obstacles.push_back(
      {majority ? "below_min_insync" : "no_majority", demand.subject,
       StrCat("after its move, ", left, " of ", goal.size(), " voters would remain", reserved)});
}

// The number of voters that the controller gives the metadata. Only a leader names the actual ones.
// Five brokers have three if five would put a majority into one of several racks.
size_t UsualMetadataVoters(const ClusterSnapshot& snapshot) {
  constexpr size_t kMostVoters = 5;
  std::map<std::string, size_t> in_rack;
  size_t staying = 0, seats = 0;
  for (const BrokerRegistration& member : snapshot.members) {
    if (member.leaving) continue;
    ++staying;
    if (member.rack.empty() || ++in_rack[member.rack] <= kMostVoters / 2) ++seats;
  }
  if ((in_rack.size() >= kTolerantReplicas ? seats : staying) >= kMostVoters) return kMostVoters;
  return std::min(snapshot.cluster.brokers.size(), kTolerantReplicas);
}

bool Involves(const PartitionView& partition, uint32_t node) {
  return std::ranges::count(partition.placed.replica_nodes, node) > 0 ||
         ReplicaOn(partition.report, node) != nullptr ||
         (partition.leader() != nullptr && VotesOn(*partition.leader(), node));
}

// Returns how many replicas of users' topics the broker has described.
uint64_t CheckTopicsWithout(uint32_t node, const SnapshotBrokers& brokers,
                            const ClusterSnapshot& snapshot, size_t usual_replicas,
                            StopVerdict& verdict) {
  std::set<std::string> growing;
  for (const Condition& condition : snapshot.cluster.conditions)
    if (condition.code == InfoOf(ConditionCode::kBelowDefaultReplication).name)
      growing.insert(condition.topic);
  std::map<std::string, size_t> min_insync;
  for (const TopicDescription& topic : snapshot.topics) min_insync[topic.name] = MinInsyncOf(topic);
  uint64_t described = 0;
  for (const PartitionView& partition : JoinPartitions(snapshot.topics, snapshot.survey)) {
    if (!Involves(partition, node)) continue;
    const bool of_user = IsUserTopic(partition.topic);
    if (of_user && ReplicaOn(partition.report, node) != nullptr) ++described;
    StopDemand demand{StrCat(partition.topic, "/", partition.placed.partition),
                      partition.placed.replica_nodes.size(), min_insync[partition.topic],
                      partition.placed.replica_nodes};
    if (!of_user || growing.contains(partition.topic))
      demand.replicas = std::max(demand.replicas, usual_replicas);
    const size_t known = verdict.obstacles.size();
    CheckPartitionWithout(node, brokers, partition.report, demand, verdict);
    if (verdict.obstacles.size() == known)
      CheckGoalWithout(node, brokers, partition.placed.replica_nodes, demand, verdict);
  }
  return described;
}

}  // namespace

StopVerdict CheckStop(const ClusterSnapshot& snapshot, uint32_t node) {
  const SnapshotBrokers brokers(snapshot, node);
  const std::string subject = StrCat("node ", node);
  const BrokerStatus* broker = brokers.Answered(node);
  if (broker == nullptr || broker->state != "serving") {
    std::string doubt = brokers.WhyNotDown(node);
    if (doubt.empty()) return {.down = true};
    if (broker == nullptr) return {.obstacles = {{"no_answer", subject, std::move(doubt)}}};
    if (brokers.ObserverOf(node) == 0 && std::ranges::none_of(broker->peers, MayAnswerSoon))
      return {.cut_off = true,
              .notes = {{"already_unavailable", subject,
                         "it serves no clients, and reaches no other broker"}}};
  }
  StopVerdict verdict;
  for (const auto& [a, b] : DirectLinks(snapshot.cluster).BridgedOnlyBy(node, brokers)) {
    verdict.obstacles.push_back(
        {"only_relay", subject,
         StrCat("nodes ", a, " and ", b, " can reach each other only through it")});
  }
  StopDemand metadata{"metadata", UsualMetadataVoters(snapshot)};
  for (const BrokerStatus& each : snapshot.cluster.brokers) metadata.assigned.push_back(each.node);
  CheckPartitionWithout(node, brokers, snapshot.metadata, metadata, verdict);
  // The controller gives the internal topics this many replicas by itself.
  const size_t usual_replicas = std::min(snapshot.cluster.brokers.size(), kTolerantReplicas);
  const uint64_t described = CheckTopicsWithout(node, brokers, snapshot, usual_replicas, verdict);
  if (described < broker->replicas) {
    verdict.obstacles.push_back(
        {"hidden_replicas", subject,
         StrCat("it holds ", broker->replicas, " replicas but described ", described,
                "; you may not describe the others, or they are being created or deleted")});
  }
  return verdict;
}

MaintenanceWork CheckMaintenance(const ClusterSnapshot& snapshot, uint32_t node,
                                 const std::vector<uint32_t>& resting) {
  const SnapshotBrokers brokers(snapshot, node);
  const BrokerStatus* broker = brokers.Answered(node);
  MaintenanceWork work{.known = broker != nullptr || brokers.WhyNotDown(node).empty()};
  uint64_t described = 0;
  const auto count = [&](const PartitionReport& report) {
    const PartitionStatus* leader = report.leader();
    if (leader == nullptr) return;
    bool successor = false;
    for (const ReplicaStatus& replica : leader->replicas) {
      if (replica.membership != "voter") continue;
      if (replica.node == node) {
        work.unsynced += brokers.FlawOf(report, replica).empty() ? 0 : 1;
      } else if (replica.live && std::ranges::count(resting, replica.node) == 0) {
        successor = true;
      }
    }
    if (leader->node != node) return;
    ++(successor ? work.movable : work.staying);
    described += IsUserTopic(report.topic) ? 1 : 0;
  };
  count(snapshot.metadata);
  std::ranges::for_each(snapshot.survey.partitions, count);
  // The broker also counts the partitions that the caller may not describe.
  if (broker != nullptr && broker->leaders > described) work.movable += broker->leaders - described;
  return work;
}

}  // namespace varve::cli
