#include "server/groups/reconciliation.h"

#include <algorithm>

#include "server/groups/group_defect.h"

namespace varve::server {
namespace {

bool IsUnacknowledged(const GroupMember& member, const TopicPartition& partition) {
  return member.acknowledged && !member.acknowledged->contains(partition);
}

bool IsSurplus(const GroupMember& member, const TopicPartition& partition, const Holding& holding) {
  return holding.revoked != GroupEpoch{} || !member.target.contains(partition);
}

bool ReleaseIf(Group* group, GroupMember* member,
               absl::FunctionRef<bool(const TopicPartition&, const Holding&)> released) {
  const size_t count = std::erase_if(member->held, [&](const auto& entry) {
    if (!released(entry.first, entry.second)) return false;
    group->holders.erase(entry.first);
    if (member->acknowledged) member->acknowledged->erase(entry.first);
    return true;
  });
  if (count > 0) group->unsettled_members.reset();
  return count > 0;
}

}  // namespace

void NoteAcknowledged(const MemberHeartbeat& beat, GroupMember* member) {
  if (!member->consumer || !beat.held) return;
  if (!member->acknowledged) member->acknowledged.emplace();
  for (const auto& [partition, holding] : member->held)
    if (holding.since <= beat.epoch && beat.held->contains(partition))
      member->acknowledged->insert(partition);
}

bool ReleaseRevoked(const MemberHeartbeat& beat, const TopicTable& topics, Group* group,
                    GroupMember* member) {
  return ReleaseIf(group, member, [&](const TopicPartition& partition, const Holding& holding) {
    // The epoch shows that the member has seen the reply without the partition, so no reply in
    // flight can give it back.
    const bool heard = beat.epoch >= holding.revoked || Planted(GroupDefect::kRevocationUnheard);
    if (holding.revoked == GroupEpoch{} || !heard) return false;
    if (beat.held) return !beat.held->contains(partition);
    return member->consumer &&
           (IsUnacknowledged(*member, partition) || !topics.partitions.contains(partition.topic));
  });
}

bool ReleaseSurplus(Group* group, GroupMember* member, const std::set<TopicPartition>& still_read) {
  return ReleaseIf(group, member, [&](const TopicPartition& partition, const Holding& holding) {
    return IsSurplus(*member, partition, holding) && !still_read.contains(partition);
  });
}

void Reconcile(const std::string& name, GroupEpoch next, Group* group, GroupMember* member) {
  for (auto& [partition, holding] : member->held) {
    // A client may never acknowledge a topic that it has stopped subscribing to. Any other grant
    // stands until it is acknowledged, even if it was revoked before the member's first report.
    const bool stands =
        IsUnacknowledged(*member, partition) && member->topics.contains(partition.topic);
    const bool revoke = !stands && IsSurplus(*member, partition, holding);
    if (revoke == (holding.revoked != GroupEpoch{})) continue;
    holding.revoked = revoke ? next : GroupEpoch{};
    member->epoch = next;
  }
  for (const TopicPartition& partition : member->target) {
    if (!group->holders.emplace(partition, name).second &&
        !(Planted(GroupDefect::kGivenTwice) && !member->held.contains(partition)))
      continue;
    member->held[partition] = {next, GroupEpoch{}};
    member->epoch = next;
  }
}

bool HasSurplus(const GroupMember& member) {
  return std::any_of(member.held.begin(), member.held.end(), [&](const auto& entry) {
    return IsSurplus(member, entry.first, entry.second);
  });
}

}  // namespace varve::server
