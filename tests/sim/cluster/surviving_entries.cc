#include "tests/sim/cluster/surviving_entries.h"

#include <algorithm>

namespace varve::clustersim {

void SurvivingEntries::Record(GroupId group, const std::set<size_t>& lost) {
  last_.erase(group);
  // A follower may hold acknowledged entries before it learns that they are committed.
  Index committed;
  Term newest_term;
  std::vector<ReplicaId> voters;
  for (const size_t node : machines_.Reachable()) {
    world_.cluster.OnReplica(node, group, [&](server::Partition* replica) {
      if (replica == nullptr || replica->core().commit_index() <= committed) return;
      committed = replica->core().commit_index();
      newest_term = replica->log().end().last_term;
      voters = replica->core().log().configuration().voters;
    });
  }
  for (const size_t node : machines_.Reachable()) {
    if (lost.contains(node)) continue;
    world_.cluster.OnReplica(node, group, [&](server::Partition* replica) {
      if (replica == nullptr || std::ranges::count(voters, replica->self()) == 0) return;
      const raft::Core& core = replica->core();
      const bool agrees = replica->log().end().last_term == newest_term;
      const Index held = std::min(core.durable_index(), agrees ? committed : core.commit_index());
      if (const auto term = core.log().TermAt(held))
        last_[group] = std::max(last_[group], std::pair(held, *term));
    });
  }
}

size_t SurvivingEntries::Check() {
  return std::erase_if(last_, [this](const auto& each) {
    const auto leader = machines_.LeaderOf(each.first);
    if (!leader) return false;
    world_.cluster.OnReplica(*leader, each.first, [&](server::Partition* replica) {
      const auto [index, term] = each.second;
      if (replica != nullptr && index >= replica->core().log().start().index &&
          !replica->core().log().Has(index, term))
        world_.oracle.Violate("the recovery of group ", each.first, " lost entry ", index,
                              " of term ", term, ", which was committed and which a survivor held");
    });
    return true;
  });
}

}  // namespace varve::clustersim
