// GroupCore: committed offsets, groups as a whole, and what is written of them.
#include <utility>

#include "common/base/check.h"
#include "common/base/error.h"
#include "server/groups/group_core.h"
#include "server/groups/group_defect.h"
#include "server/groups/group_limits.h"

namespace varve::server {
namespace {

absl::Status CheckEmpty(const std::string& name, const Group& group) {
  VARVE_RETURN_IF_ERROR(GroupCore::CheckType(name, group));
  if (group.members.empty()) return absl::OkStatus();
  return MakeError(Reason::GROUP_NOT_EMPTY, "group \"", name, "\" has ", group.members.size(),
                   " members");
}

absl::Status NoGroup(const std::string& name) {
  return MakeError(Reason::UNKNOWN_GROUP, "group \"", name, "\" does not exist");
}

}  // namespace

// --- Offsets
// --------------------------------------------------------------------------------------

absl::StatusOr<std::vector<absl::Status>> GroupCore::Commit(const GroupTimes& times,
                                                            const OffsetsToCommit& commit) {
  Group* group = nullptr;
  GroupMember* member = nullptr;
  if (commit.member.empty()) {
    if (const Group* known = Find(commit.group); known != nullptr)
      VARVE_RETURN_IF_ERROR(CheckEmpty(commit.group, *known));
    VARVE_ASSIGN_OR_RETURN(NamedGroup * named, FindOrCreate(commit.group, times.wall));
    group = &named->second;
  } else {
    VARVE_ASSIGN_OR_RETURN(member, FindMember(commit.group, commit.member, commit.session));
    member->Hear(times.now);
    group = &groups_.at(commit.group);
  }
  VARVE_RETURN_IF_ERROR(CheckTopics(*group));
  std::vector<absl::Status> results;
  for (const OffsetToCommit& item : commit.offsets)
    results.push_back(CommitOne(times, commit, member, item, group));
  return results;
}

absl::Status GroupCore::CommitOne(const GroupTimes& times, const OffsetsToCommit& commit,
                                  const GroupMember* member, const OffsetToCommit& item,
                                  Group* group) {
  GroupEpoch holder;
  if (member != nullptr && !Planted(GroupDefect::kCommitUnchecked)) {
    const auto held = member->held.find(item.partition);
    if (held == member->held.end() || commit.epoch < held->second.since ||
        commit.epoch > member->epoch)
      return MakeError(Reason::PARTITION_NOT_HELD, "member \"", commit.member,
                       "\" does not hold the partition in epoch ", commit.epoch);
    holder = held->second.since;
  }
  const CommittedOffset* former = nullptr;
  if (const auto at = group->offsets.find(item.partition); at != group->offsets.end())
    former = &at->second;
  if (const auto at = group->pending.find(item.partition); at != group->pending.end()) {
    const bool own = commit.transaction && at->second.transaction.pair == commit.transaction->pair;
    if (!own && !Planted(GroupDefect::kPendingOverruled)) return Undecided(at->second);
    former = &at->second.offset;
  }
  if (member != nullptr && former != nullptr && former->holder == holder &&
      commit.number < former->number && !Planted(GroupDefect::kOvertakenCommit))
    return MakeError(Reason::STALE_COMMIT, "commit ", commit.number, " of member \"", commit.member,
                     "\" came after its commit ", former->number);
  CommittedOffset next{item.offset, item.metadata, item.leader_epoch,
                       times.wall,  holder,        commit.number};
  if (commit.transaction) {
    group->pending[item.partition] = {std::move(next), *commit.transaction};
    undecided_[commit.transaction->pair].insert(group->id);
    changed_[group->id].pending.insert(item.partition);
    return absl::OkStatus();
  }
  group->offsets[item.partition] = std::move(next);
  changed_[group->id].offsets.insert(item.partition);
  ++counts_[commit.group].commits;
  return absl::OkStatus();
}

absl::Status GroupCore::Undecided(const PendingOffset& pending) {
  return MakeError(Reason::UNSTABLE_OFFSET_COMMIT, "the open transaction of \"",
                   pending.transaction.id, "\" has yet to decide about the offset");
}

bool GroupCore::EndTransaction(const GroupTimes& times, const ProducerPair& pair,
                               TransactionOutcome outcome, size_t max_bytes) {
  // The answer says that nothing is pending: only who still decides may say so.
  Confirm();
  const auto at = undecided_.find(pair);
  if (at == undecided_.end()) return true;
  const bool counts =
      outcome == TransactionOutcome::kCommitted || Planted(GroupDefect::kAbortedOffsetCounts);
  size_t bytes = 0;
  for (; !at->second.empty(); at->second.erase(at->second.begin())) {
    const ConsumerGroupId id = *at->second.begin();
    const auto name = names_.find(id);
    if (name == names_.end()) continue;  // it was deleted
    Group& group = groups_.at(name->second);
    for (auto pending = group.pending.begin(); pending != group.pending.end();) {
      if (pending->second.transaction.pair != pair) {
        ++pending;
        continue;
      }
      if (bytes >= max_bytes) return false;
      bytes += kOffsetBytes + pending->second.offset.metadata.size();
      changed_[id].pending.insert(pending->first);
      if (counts) {
        pending->second.offset.committed = times.wall;
        group.offsets[pending->first] = std::move(pending->second.offset);
        changed_[id].offsets.insert(pending->first);
        ++counts_[name->second].commits;
      }
      pending = group.pending.erase(pending);
    }
  }
  undecided_.erase(at);
  return true;
}

absl::Status GroupCore::CheckReset(const std::string& group) const {
  const Group* known = Find(group);
  if (known == nullptr) return NoGroup(group);
  VARVE_RETURN_IF_ERROR(CheckEmpty(group, *known));
  return known->pending.empty() ? absl::OkStatus() : Undecided(known->pending.begin()->second);
}

absl::Status GroupCore::Reset(const GroupTimes& times, const std::string& group,
                              const std::vector<OffsetToCommit>& offsets) {
  VARVE_RETURN_IF_ERROR(CheckReset(group));
  const auto at = groups_.find(group);
  for (const OffsetToCommit& item : offsets) {
    at->second.offsets[item.partition] = {item.offset, item.metadata, item.leader_epoch,
                                          times.wall,  GroupEpoch{},  0};
    changed_[at->second.id].offsets.insert(item.partition);
  }
  return absl::OkStatus();
}

// --- Groups
// ---------------------------------------------------------------------------------------

const Group* GroupCore::Find(const std::string& name) const {
  const auto at = groups_.find(name);
  return at == groups_.end() ? nullptr : &at->second;
}

absl::Status GroupCore::CheckType(const std::string& name, const Group& group) {
  if (group.type == GroupType::kNone || group.type == GroupType::kNative) return absl::OkStatus();
  return MakeError(Reason::UNSUPPORTED_FEATURE, "group \"", name, "\" has members of type ",
                   static_cast<int>(group.type), ", which is not known to this version");
}

absl::StatusOr<GroupCore::NamedGroup*> GroupCore::FindOrCreate(const std::string& name,
                                                               WallTime now) {
  if (const auto at = groups_.find(name); at != groups_.end()) return &*at;
  if (name.empty() || name.size() > kMaxGroupNameBytes)
    return MakeError(Reason::INVALID_REQUEST, "the name of a group has 1 to ", kMaxGroupNameBytes,
                     " bytes, not ", name.size());
  if (groups_.size() >= kMaxGroupsPerCoordinator)
    return MakeError(Reason::OVERLOADED, "the coordinator has ", kMaxGroupsPerCoordinator,
                     " groups already");
  Group group;
  group.id = ConsumerGroupId(next_group_++ << kCoordinatorBits | partition_);
  group.created = now;
  coordinator_changed_ = true;
  changed_[group.id].group = true;
  names_.emplace(group.id, name);
  return &*groups_.emplace(name, std::move(group)).first;
}

absl::Status GroupCore::Delete(const std::string& name) {
  const auto at = groups_.find(name);
  if (at == groups_.end()) return NoGroup(name);
  VARVE_RETURN_IF_ERROR(CheckEmpty(name, at->second));
  const ConsumerGroupId id = at->second.id;
  for (const auto& [partition, offset] : at->second.offsets) changed_[id].offsets.insert(partition);
  for (const auto& [partition, offset] : at->second.pending) changed_[id].pending.insert(partition);
  changed_[id].group = true;
  counts_[name];
  names_.erase(id);
  groups_.erase(at);
  return absl::OkStatus();
}

// --- The fold
// -------------------------------------------------------------------------------------

// In order of key a group comes before what belongs to it.
absl::Status GroupCore::Load(std::string_view key, std::string_view value) {
  VARVE_ASSIGN_OR_RETURN(const GroupKey entity, DecodeGroupKey(key));
  if (entity.type == GroupEntity::kCoordinator) {
    VARVE_ASSIGN_OR_RETURN(next_group_, ReadCoordinatorValue(value));
    return absl::OkStatus();
  }
  if (entity.type == GroupEntity::kGroup) {
    std::string name;
    Group group;
    group.id = entity.group;
    VARVE_RETURN_IF_ERROR(ReadGroupValue(value, &name, &group));
    if (!names_.emplace(group.id, name).second || groups_.contains(name))
      return MakeError(Reason::DATA_LOSS, "there are two groups \"", name, "\"");
    groups_.emplace(std::move(name), std::move(group));
    return absl::OkStatus();
  }
  const auto name = names_.find(entity.group);
  if (name == names_.end())
    return MakeError(Reason::DATA_LOSS, "something of group ", entity.group,
                     ", which does not exist");
  Group& group = groups_.at(name->second);
  const bool of_members =
      entity.type == GroupEntity::kMember || entity.type == GroupEntity::kAssignment;
  // What they are is not known; the offsets are wanted, since transactions may decide about them.
  if (of_members && !CheckType(name->second, group).ok()) return absl::OkStatus();
  if (entity.type == GroupEntity::kMember)
    return ReadMemberValue(value, &group.members[entity.member]);
  if (entity.type == GroupEntity::kOffset) {
    VARVE_ASSIGN_OR_RETURN(group.offsets[entity.partition], ReadOffsetValue(value));
    return absl::OkStatus();
  }
  if (entity.type == GroupEntity::kPendingOffset) {
    VARVE_ASSIGN_OR_RETURN(PendingOffset pending, ReadPendingOffsetValue(value));
    undecided_[pending.transaction.pair].insert(group.id);
    group.pending[entity.partition] = std::move(pending);
    return absl::OkStatus();
  }
  const auto member = group.members.find(entity.member);
  if (member == group.members.end())
    return MakeError(Reason::DATA_LOSS, "an assignment of \"", entity.member,
                     "\", which is no member of group \"", name->second, "\"");
  return ReadAssignmentValue(value, &member->second);
}

absl::Status GroupCore::Begin(MonoTime now, std::shared_ptr<const TopicTable> topics) {
  for (auto& [name, group] : groups_) {
    for (auto& [member, known] : group.members) {
      known.heard = now;
      known.progressed = now;
      for (const auto& [partition, holding] : known.held) {
        if (!group.holders.emplace(partition, member).second)
          return MakeError(Reason::DATA_LOSS, "two members of group \"", name,
                           "\" hold one partition");
        if (holding.revoked != GroupEpoch{}) known.asked = now;
      }
    }
  }
  SetTopics(now, std::move(topics));
  return absl::OkStatus();
}

std::vector<storage::StateBatch::Change> GroupCore::TakeChanges(size_t max_bytes) {
  std::vector<storage::StateBatch::Change> out;
  if (std::exchange(coordinator_changed_, false))
    out.push_back({EncodeGroupKey({}), CoordinatorValue(next_group_)});
  size_t bytes = 0;
  size_t counted = 0;
  while (!changed_.empty() && bytes < max_bytes) {
    const auto next = changed_.extract(changed_.begin());
    AddChanges(next.key(), next.mapped(), &out);
    for (; counted < out.size(); ++counted)
      bytes += out[counted].key.size() + (out[counted].value ? out[counted].value->size() : 0);
  }
  return out;
}

// What is not there any more gets a tombstone.
void GroupCore::AddChanges(ConsumerGroupId id, const Changed& changed,
                           std::vector<storage::StateBatch::Change>* out) const {
  const auto name = names_.find(id);
  const Group* group = name == names_.end() ? nullptr : &groups_.at(name->second);
  const auto find = [group](const std::string& member) -> const GroupMember* {
    if (group == nullptr) return nullptr;
    const auto at = group->members.find(member);
    return at == group->members.end() ? nullptr : &at->second;
  };
  using Value = std::optional<std::string>;
  if (changed.group)
    out->push_back({EncodeGroupKey({GroupEntity::kGroup, id, {}, {}}),
                    group == nullptr ? Value() : GroupValue(name->second, *group)});
  for (const std::string& member : changed.members)
    out->push_back({EncodeGroupKey({GroupEntity::kMember, id, member, {}}),
                    find(member) == nullptr ? Value() : MemberValue(*find(member))});
  for (const std::string& member : changed.assignments)
    out->push_back({EncodeGroupKey({GroupEntity::kAssignment, id, member, {}}),
                    find(member) == nullptr ? Value() : AssignmentValue(*find(member))});
  for (const TopicPartition& partition : changed.offsets)
    out->push_back({EncodeGroupKey({GroupEntity::kOffset, id, {}, partition}),
                    group == nullptr ? Value() : OffsetValue(group->offsets.at(partition))});
  for (const TopicPartition& partition : changed.pending) {
    const bool decided = group == nullptr || !group->pending.contains(partition);
    out->push_back({EncodeGroupKey({GroupEntity::kPendingOffset, id, {}, partition}),
                    decided ? Value() : PendingOffsetValue(group->pending.at(partition))});
  }
}

}  // namespace varve::server
