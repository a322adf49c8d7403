#include "server/cluster/membership.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "common/base/limits.h"
#include "server/api/defect.h"

namespace varve::server {
namespace {

using Replicas = std::vector<ReplicaId>;

bool Has(const Replicas& replicas, ReplicaId replica) {
  return std::find(replicas.begin(), replicas.end(), replica) != replicas.end();
}

bool HasNode(const Replicas& replicas, NodeId node) {
  return std::ranges::count(replicas, node, &ReplicaId::node) > 0;
}

bool MajorityLives(const Replicas& voters, const std::set<ReplicaId>& ready) {
  const auto living = static_cast<size_t>(std::count_if(
      voters.begin(), voters.end(), [&](const ReplicaId& r) { return ready.contains(r); }));
  return living > voters.size() / 2;
}

// Without a voter that is gone for good, or lost its data, or is one too many. The majority of the
// others must live.
std::optional<Configuration> WithoutVoter(Configuration next, ReplicaId gone,
                                          const std::set<ReplicaId>& ready) {
  std::erase(next.voters, gone);
  if (!MajorityLives(next.voters, ready)) return std::nullopt;
  return next;
}

// The voters become `voters`: one more or less is a step of its own, more go through a joint
// configuration.
Configuration WithVoters(Configuration next, Replicas voters) {
  std::sort(voters.begin(), voters.end());
  Replicas changed;
  std::set_symmetric_difference(next.voters.begin(), next.voters.end(), voters.begin(),
                                voters.end(), std::back_inserter(changed));
  if (changed.size() > 1 && !Planted(Defect::kJointLeftOut)) {
    next.outgoing = next.voters;
    next.auto_leave = true;
  }
  std::erase_if(next.learners, [&](const ReplicaId& r) { return Has(voters, r); });
  next.voters = std::move(voters);
  return next;
}

// Everybody of `members` who does not vote learns, and nobody else. Those for whom a configuration
// has no room wait until a learner is promoted or leaves.
void SetLearners(const Replicas& members, size_t most, Configuration* next) {
  std::erase_if(next->learners, [&](const ReplicaId& r) { return !Has(members, r); });
  for (const ReplicaId& replica : members)
    if (!HasNode(next->voters, replica.node) && !Has(next->learners, replica) &&
        next->learners.size() < most)
      next->learners.push_back(replica);
  std::sort(next->learners.begin(), next->learners.end());
}

Configuration Begin(const Configuration& now) {
  Configuration next = now;
  next.auto_leave = false;
  return next;
}

// Five brokers or more have five voters, unless only three can keep a majority out of any one rack,
// as in racks of 3, 1 and 1 brokers. This does not depend on rebalance.auto.
size_t WantedVoters(const MetadataMembers& wanted) {
  const size_t brokers = wanted.brokers.size() - wanted.leaving.size();
  if (brokers < 5) return brokers >= 3 ? 3 : 1;
  std::map<size_t, size_t> in_rack;
  size_t seats = 0;  // with at most two voters in each rack
  for (const auto& [node, epoch] : wanted.brokers) {
    if (wanted.leaving.contains(node)) continue;
    const std::optional<size_t> rack = wanted.racks.Of(node);
    if (!rack || ++in_rack[*rack] <= 2) ++seats;
  }
  return in_rack.size() >= 3 && seats < 5 ? 3 : 5;
}

bool OutlastsAnyRack(const Replicas& voters, const Racks& racks) {
  const std::vector<NodeId> nodes = NodesOfReplicas(voters);
  return 2 * racks.CountBeside(racks.InFullestRack(nodes), nodes) < nodes.size();
}

// Removes and returns a candidate of the rack with the fewest voters. Requires a candidate.
ReplicaId TakeNextVoter(const Replicas& voters, const Racks& racks, Replicas* candidates) {
  const std::vector<NodeId> nodes = NodesOfReplicas(voters);
  const ReplicaId best = *std::ranges::min_element(
      *candidates, {}, [&](ReplicaId each) { return racks.CountBeside(each.node, nodes); });
  std::erase(*candidates, best);
  return best;
}

// Who votes though it is to learn only, or though there are too many: never the leader if others
// can go, the dead before the living, and then one of the rack with the most voters.
std::optional<ReplicaId> VoterToDemote(const Configuration& now, const MetadataMembers& wanted,
                                       size_t voters_wanted) {
  std::optional<ReplicaId> best;
  std::tuple<bool, bool, bool, size_t> best_rank;
  const std::vector<NodeId> nodes = NodesOfReplicas(now.voters);
  for (const ReplicaId& voter : now.voters) {
    const bool leaving = wanted.leaving.contains(voter.node);
    if (!leaving && now.voters.size() <= voters_wanted) continue;
    if (!leaving && voter == wanted.leader) continue;
    const std::tuple rank(leaving, !wanted.ready.contains(voter), voter != wanted.leader,
                          wanted.racks.CountBeside(voter.node, nodes));
    if (rank <= best_rank && best) continue;
    best = voter;
    best_rank = rank;
  }
  return best;
}

// A voter becomes a learner; with somebody else in its place, if there is one.
std::optional<Configuration> Demote(Configuration next, ReplicaId voter,
                                    std::optional<ReplicaId> instead,
                                    const std::set<ReplicaId>& ready) {
  Replicas voters = next.voters;
  std::erase(voters, voter);
  if (instead) voters.push_back(*instead);
  if (voters.empty() || !MajorityLives(voters, ready)) return std::nullopt;
  next = WithVoters(std::move(next), std::move(voters));
  auto& learners = next.outgoing.empty() ? next.learners : next.learners_next;
  learners.push_back(voter);
  std::sort(learners.begin(), learners.end());
  return next;
}

// A voter whose node is to have another replica; rather one that is of no use any more.
std::optional<ReplicaId> FormerVoter(const Replicas& voters, const Replicas& goal,
                                     const std::set<ReplicaId>& ready) {
  std::optional<ReplicaId> former;
  for (const ReplicaId& voter : voters) {
    if (Has(goal, voter) || !HasNode(goal, voter.node)) continue;
    if (!ready.contains(voter)) return voter;
    if (!former) former = voter;
  }
  return former;
}

// Whether a member has a later epoch than the goal gives its node, which proves a newer goal.
bool IsSuperseded(const Replicas& goal, const Replicas& members) {
  return std::any_of(members.begin(), members.end(), [&](const ReplicaId& member) {
    return std::any_of(goal.begin(), goal.end(), [&](const ReplicaId& wanted) {
      return wanted.node == member.node && wanted.epoch < member.epoch;
    });
  });
}

std::optional<Configuration> PromoteOne(const Configuration& now,
                                        const std::set<ReplicaId>& ready) {
  for (const ReplicaId& learner : now.learners) {
    if (!ready.contains(learner)) continue;
    Replicas voters = now.voters;
    voters.push_back(learner);
    return WithVoters(now, std::move(voters));
  }
  return std::nullopt;
}

// Swaps a voter for a learner whose rack has at least two voters fewer, so that the loss of a rack
// takes as few votes as possible. A crowded rack always has a voter that does not lead.
std::optional<Configuration> SpreadVoters(const Configuration& now, const Replicas& promotable,
                                          const MetadataMembers& wanted) {
  const std::vector<NodeId> nodes = NodesOfReplicas(now.voters);
  for (const ReplicaId& voter : now.voters) {
    const size_t crowd = wanted.racks.CountBeside(voter.node, nodes);
    if (voter == wanted.leader || crowd < 2) continue;
    for (const ReplicaId& learner : promotable)
      if (wanted.racks.CountBeside(learner.node, nodes) + 2 <= crowd)
        return Demote(now, voter, learner, wanted.ready);
  }
  return std::nullopt;
}

}  // namespace

std::vector<NodeId> NodesOfReplicas(const std::vector<ReplicaId>& replicas) {
  std::vector<NodeId> nodes;
  nodes.reserve(replicas.size());
  for (const ReplicaId& replica : replicas) nodes.push_back(replica.node);
  return nodes;
}

std::optional<Configuration> NextMetadataMembers(const Configuration& now,
                                                 const MetadataMembers& wanted) {
  if (!now.outgoing.empty() || now.voters.empty()) return std::nullopt;
  Configuration next = Begin(now);
  Replicas members;
  for (const auto& [node, epoch] : wanted.brokers) members.push_back({node, epoch});
  for (const ReplicaId& voter : now.voters)
    if (!Has(members, voter)) return WithoutVoter(std::move(next), voter, wanted.ready);
  SetLearners(members, limits::kMaxBrokers, &next);
  if (next.learners != now.learners) return next;

  Replicas promotable;
  for (const ReplicaId& learner : next.learners)
    if (wanted.ready.contains(learner) && !wanted.leaving.contains(learner.node))
      promotable.push_back(learner);
  const size_t count = WantedVoters(wanted);
  Replicas voters = next.voters;
  if (const auto demoted = VoterToDemote(next, wanted, count)) {
    std::erase(voters, *demoted);
    std::optional<ReplicaId> instead;
    if (voters.size() < count && !promotable.empty())
      instead = TakeNextVoter(voters, wanted.racks, &promotable);
    return Demote(std::move(next), *demoted, instead, wanted.ready);
  }
  if (voters.size() >= count || voters.size() + promotable.size() < count)
    return SpreadVoters(next, promotable, wanted);
  while (voters.size() < count) voters.push_back(TakeNextVoter(voters, wanted.racks, &promotable));
  // The learner of a small rack may be down, and more voters must not make one rack essential.
  if (OutlastsAnyRack(next.voters, wanted.racks) && !OutlastsAnyRack(voters, wanted.racks))
    return std::nullopt;
  return WithVoters(std::move(next), std::move(voters));
}

std::optional<Configuration> NextReplicas(const Configuration& now,
                                          const std::vector<ReplicaId>& goal,
                                          const std::set<ReplicaId>& ready) {
  if (!now.outgoing.empty() || now.voters.empty() || goal.empty()) return std::nullopt;
  if (IsSuperseded(goal, now.voters) || IsSuperseded(goal, now.learners)) return std::nullopt;
  Configuration next = Begin(now);
  const std::optional<ReplicaId> former = FormerVoter(now.voters, goal, ready);
  if (former && (!ready.contains(*former) || now.voters.size() >= goal.size()))
    return WithoutVoter(std::move(next), *former, ready);
  SetLearners(goal, limits::kMaxReplicas, &next);
  if (next.learners != now.learners) return next;
  if (former) return PromoteOne(next, ready);
  for (const ReplicaId& replica : goal)
    if (!Has(next.voters, replica) && !ready.contains(replica)) return std::nullopt;
  if (!MajorityLives(goal, ready)) return std::nullopt;
  Configuration reached = WithVoters(next, goal);
  if (reached.voters == now.voters) return std::nullopt;
  return reached;
}

bool AreReplicas(const Configuration& now, const std::vector<ReplicaId>& goal) {
  return now.outgoing.empty() && now.learners.empty() && now.voters.size() == goal.size() &&
         std::all_of(goal.begin(), goal.end(),
                     [&](const ReplicaId& r) { return Has(now.voters, r); });
}

}  // namespace varve::server
