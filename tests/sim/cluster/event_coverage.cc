#include "tests/sim/cluster/event_coverage.h"

#include <algorithm>

namespace varve::clustersim {
namespace {

// `number` is the term, or the replica's epoch.
template <class Number>
std::string CoveredChange(std::string_view name, GroupId group, NodeId broker,
                          const Number& number) {
  return StrCat(name, " of group ", group, " on broker ", broker, " (", number, ")");
}

// Maps each member to whether it votes.
std::map<ReplicaId, bool> CoveredMembers(const Configuration& configuration) {
  std::map<ReplicaId, bool> all;
  for (const ReplicaId learner : configuration.learners) all[learner] = false;
  for (const ReplicaId learner : configuration.learners_next) all[learner] = false;
  for (const ReplicaId voter : configuration.voters) all[voter] = true;
  return all;
}

}  // namespace

void EventCoverage::Emit(const Event& event) {
  if (event.reason.empty() || event.brokers.empty() || event.details.empty()) return;
  // The controller's events name no Raft group.
  expected_.erase(CoveredChange(event.kind->name, std::max(event.raft_group, kMetadataGroup),
                                event.brokers.front(), event.details.front().value));
}

void EventCoverage::OnStart(GroupId group, const raft::Core& core) {
  const ConfigurationAt& members = core.configurations().committed;
  replicas_[{group, core.self()}] = {Term{}, members};
  newest_members_[group] = std::max(newest_members_[group], members.index);
}

void EventCoverage::OnStep(GroupId group, const raft::Core& core) {
  Replica& replica = replicas_[{group, core.self()}];
  const Term leads_in = core.role() == raft::Role::kLeader ? core.term() : Term{};
  if (const Term led_in = std::exchange(replica.leading_in, leads_in); led_in != leads_in) {
    const std::string role = group == kMetadataGroup ? "controller" : "leader";
    const NodeId self = core.self().node;
    if (led_in != Term{}) expected_.insert(CoveredChange(role + "_resigned", group, self, led_in));
    if (leads_in != Term{})
      expected_.insert(CoveredChange(role + "_elected", group, self, leads_in));
  }
  const ConfigurationAt& members = core.configurations().committed;
  if (members.index == replica.members.index) return;
  // Whichever replica commits a change first must report it.
  if (members.index > newest_members_[group]) {
    newest_members_[group] = members.index;
    ExpectMembers(group, replica.members.configuration, members.configuration);
  }
  replica.members = members;
}

void EventCoverage::ExpectMembers(GroupId group, const Configuration& before,
                                  const Configuration& now) {
  if (before.voters.empty()) return;  // The first members are no change.
  const auto expect = [&](std::string_view name, ReplicaId member) {
    expected_.insert(CoveredChange(name, group, member.node, member.epoch));
  };
  std::map<ReplicaId, bool> former = CoveredMembers(before);
  for (const auto& [member, votes] : CoveredMembers(now)) {
    if (!former.contains(member)) expect("replica_added", member);
    if (former[member] != votes) expect(votes ? "replica_promoted" : "replica_demoted", member);
    former.erase(member);
  }
  for (const auto& [member, voted] : former) expect("replica_removed", member);
}

}  // namespace varve::clustersim
