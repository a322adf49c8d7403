// Leader balance: who is to lead which partition, so that the leaders are spread evenly.
#ifndef VARVE_SERVER_CONTROLLER_LEADER_BALANCE_H_
#define VARVE_SERVER_CONTROLLER_LEADER_BALANCE_H_

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <vector>

#include "absl/container/btree_set.h"
#include "common/base/types.h"
#include "common/env/clock.h"
#include "server/api/status_messages.h"
#include "server/cluster/cluster_view.h"
#include "server/controller/cluster_load.h"
#include "server/controller/slicer.h"

namespace varve::server {

class Catalogue;

// A partition that has a leader, and where its replicas are.
struct LedPartition {
  GroupId group;
  NodeId leader;
  std::vector<NodeId> nodes;
  bool pinned = false;
};
struct LeaderMove {
  GroupId group;
  NodeId to;
  bool operator==(const LeaderMove&) const = default;
};

// The fewest moves after which the live brokers of one topic lead as many of its partitions each,
// give or take one, as far as the replicas allow. So each is a step towards that, and never taken
// back, also when others fail or come later. Equal inputs give equal moves.
std::vector<LeaderMove> BalanceTopic(const std::vector<LedPartition>& partitions,
                                     const std::set<NodeId>& live);

// Changes the leaders in `topics` so that the live brokers lead more equal numbers of partitions in
// all. It leaves each topic as even as it was, so BalanceTopic takes none of it back. Pinned
// partitions keep their leaders.
void BalanceAcrossTopics(std::vector<std::vector<LedPartition>>* topics,
                         const std::set<NodeId>& live);

// Decides on hand-overs when leaders have been where they are for a while: elections settle by
// themselves, and a broker that comes back gets its leaders back. Busy partitions are balanced by
// their traffic and all others by their number, and a broker in maintenance gives up all of them.
// So does a broker that keeps failing, for the time that FailureHistory sets.
// Confined to the metadata partition's shard; looks at the topics only after a leader, a broker,
// the metadata or the traffic changed.
class LeaderBalancer {
 public:
  // Asks that `to` leads the group; nothing is made of the answer.
  using Transfer = std::function<void(GroupId group, NodeId to)>;
  LeaderBalancer(const Catalogue& catalogue, const ClusterView& view, const Clock& clock,
                 Executor& shard, Transfer transfer)
      : catalogue_(catalogue),
        view_(view),
        clock_(clock),
        transfer_(std::move(transfer)),
        slicer_(shard, clock) {}
  // Called several times a second while this broker is the controller. Spreads the hand-overs of a
  // round over up to 40 calls. `across_topics`: also evens out the totals.
  void Review(bool across_topics = false);
  // Takes the bytes per second of each partition. Until they are `reliable`, busy partitions stay.
  // Must not be called while computing().
  void SetTraffic(TrafficRates rates, bool reliable);
  // Whether a round or the set of busy partitions is being computed, in slices.
  [[nodiscard]] bool computing() const { return slicer_.running(); }
  // Gives up the round that is being computed or carried out.
  void DropRound();
  // Appends the note `broker_unstable` for each broker that waits to lead.
  void AddConditions(std::vector<Condition>* out) const;

 private:
  // A version of a topic, and leaders with which BalanceTopic found nothing to do.
  struct EvenTopic {
    std::weak_ptr<const TopicEntry> topic;
    std::vector<NodeId> leaders;
  };

  struct Request {
    LeaderMove move;
    const char* reason;
  };

  void Send(const Request& request);
  void NoticeHolds(MonoTime now);
  void NoticeChanges(MonoTime now);
  [[nodiscard]] bool IsRoundDue(MonoTime now) const;
  Async<void> FindBusy(TrafficRates rates, bool reliable);
  Async<void> FindRound();
  void PostponeNextRound();
  // Appends the hand-overs of the brokers that are in maintenance or held.
  void Evacuate(const TopicEntry& topic, std::deque<Request>* moves);
  Async<std::vector<LeaderMove>> FindTrafficMoves();

  const Catalogue& catalogue_;
  const ClusterView& view_;
  const Clock& clock_;
  const Transfer transfer_;
  uint64_t seen_ = 0;  // changes of the view
  Index looked_at_;    // revision of the catalogue
  bool balanced_ = false;
  MonoTime settled_;
  MonoTime overdue_;
  MonoTime next_round_;
  MonoTime reviewed_;
  bool across_topics_ = false;
  std::set<NodeId> live_;  // without those in maintenance, and those that are held
  std::set<NodeId> in_maintenance_;
  std::set<NodeId> held_;  // the live ones of `holds_`
  std::map<NodeId, LeadershipHold> holds_;
  std::map<GroupId, Term> announced_;  // the term in which an event last told of a request
  size_t rounds_ = 0;
  TrafficRates rates_;
  bool rates_reliable_ = false;
  absl::btree_set<GroupId> busy_;
  std::map<TopicId, EvenTopic> even_;  // for these live brokers and busy partitions
  std::deque<Request> round_;          // not asked for yet
  size_t pace_ = 0;                    // hand-overs of this round in one call
  Slicer slicer_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_CONTROLLER_LEADER_BALANCE_H_
