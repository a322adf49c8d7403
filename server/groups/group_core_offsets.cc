// GroupCore: committed offsets, groups as a whole, and what is written of them.
#include <algorithm>
#include <utility>
#include <vector>

#include "common/base/check.h"
#include "common/base/error.h"
#include "common/base/text.h"
#include "server/groups/group_core.h"
#include "server/groups/group_defect.h"
#include "server/groups/group_histories.h"
#include "server/groups/group_index.h"
#include "server/groups/group_limits.h"
#include "server/groups/group_state.h"
#include "server/groups/pending_offsets.h"
#include "server/groups/share_values.h"
#include "server/groups/share_windows.h"

namespace varve::server {
namespace {

absl::Status CheckEmpty(const std::string& name, const Group& group) {
  VARVE_RETURN_IF_ERROR(GroupCore::CheckType(name, group));
  if (group.member_count() == 0) return absl::OkStatus();
  return MakeError(Reason::GROUP_NOT_EMPTY, "group \"", name, "\" has ", group.member_count(),
                   " members");
}

absl::Status NoGroup(const std::string& name) {
  return MakeError(Reason::UNKNOWN_GROUP, "group \"", name, "\" does not exist");
}

// Letters below the former offset were counted by an earlier commit.
uint64_t CountPassedLetters(const OffsetToCommit& item, const CommittedOffset* former) {
  const int64_t from = former != nullptr ? former->offset.value() : 0;
  return static_cast<uint64_t>(std::ranges::count_if(
      item.dead_letters, [&](int64_t at) { return at >= from && at < item.offset.value(); }));
}

}  // namespace

// --- Offsets
// --------------------------------------------------------------------------------------

absl::StatusOr<std::vector<absl::Status>> GroupCore::Commit(const GroupTimes& times,
                                                            const OffsetsToCommit& commit) {
  NamedGroup* named = nullptr;
  GroupMember* member = nullptr;
  GroupHistories(*this, commit.group).ReviewCommit(times.now, commit.offsets);
  const Group* known = Find(commit.group);
  if (known != nullptr && known->type == GroupType::kShare)
    return CheckJoinable(commit.group, *known, GroupType::kNative);
  if (commit.member.empty()) {
    if (known != nullptr) VARVE_RETURN_IF_ERROR(CheckEmpty(commit.group, *known));
    VARVE_ASSIGN_OR_RETURN(named, FindOrCreate(commit.group, times.wall, false));
  } else {
    VARVE_ASSIGN_OR_RETURN(member, FindMember(commit.group, commit.member, commit.session));
    member->Hear(times.now);
    named = &*groups_.find(commit.group);
  }
  VARVE_RETURN_IF_ERROR(CheckTopics(named->second));
  std::vector<absl::Status> results;
  results.reserve(commit.offsets.size());
  for (const OffsetToCommit& item : commit.offsets)
    results.push_back(CommitOne(times, commit, member, item, named));
  return results;
}

absl::Status GroupCore::CommitOne(const GroupTimes& times, const OffsetsToCommit& commit,
                                  const GroupMember* member, const OffsetToCommit& item,
                                  NamedGroup* named) {
  const Group* group = &named->second;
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
  uint64_t letters = 0;
  if (const auto at = group->offsets.find(item.partition); at != group->offsets.end())
    former = &at->second;
  if (const auto at = group->pending.find(item.partition); at != group->pending.end()) {
    const bool own = commit.transaction && at->second.transaction.pair == commit.transaction->pair;
    if (!own && !Planted(GroupDefect::kPendingOverruled)) return Undecided(at->second);
    former = &at->second.offset;
    letters = at->second.dead_letters;
  }
  if (member != nullptr && former != nullptr && former->holder == holder &&
      commit.number < former->number && !Planted(GroupDefect::kOvertakenCommit))
    return MakeError(Reason::STALE_COMMIT, "commit ", commit.number, " of member \"", commit.member,
                     "\" came after its commit ", former->number);
  CommittedOffset next = NewOffset(item, times.wall);
  next.history = GroupHistories(*this, named->first).OfCommit(item, /*by_kafka_member=*/false);
  next.holder = holder;
  next.number = commit.number;
  if (topics_->feature_level >= kDeadLetterFeatureLevel)
    letters += CountPassedLetters(item, former);
  StoreOffset(named, item.partition, std::move(next), commit.transaction);
  if (commit.transaction)
    named->second.pending.at(item.partition).dead_letters = letters;
  else
    CountDeadLetters(named, letters);
  return absl::OkStatus();
}

void GroupCore::CountDeadLetters(NamedGroup* named, uint64_t count) {
  if (count == 0) return;
  named->second.dead_letters.count += count;
  changed_[named->second.id].group = true;
  counts_[named->first].dead_letters += count;
}

CommittedOffset GroupCore::NewOffset(const OffsetToCommit& item, WallTime now) const {
  CommittedOffset out{item.offset, item.metadata, item.leader_epoch, now, GroupEpoch{}, 0};
  if (topics_->partitions.contains(item.partition.topic)) out.metadata_index = topics_->revision;
  out.history = topics_->NewHistory(topics_->HistoryOf(item.partition).leader);
  return out;
}

void GroupCore::StoreOffset(NamedGroup* named, const TopicPartition& partition,
                            CommittedOffset offset,
                            const std::optional<OffsetTransaction>& transaction) {
  Group& group = named->second;
  if (transaction) {
    PushPendingOffset(&group, partition, {std::move(offset), *transaction});
    undecided_[transaction->pair].insert(group.id);
    changed_[group.id].pending.insert(partition);
    return;
  }
  NoteStep(&group, partition, offset);
  group.offsets[partition] = std::move(offset);
  changed_[group.id].offsets.insert(partition);
  ++counts_[named->first].commits;
}

// A topic that this broker does not know may also be one that it has not heard of yet. An offset
// goes only with proof that its topic existed at an earlier revision: this coordinator saw the
// topic, the offset says so, or a member held the partition.
void GroupCore::DropDeletedTopics(const TopicTable& before, Group* group) {
  if (group->type == GroupType::kShare)
    return ShareWindows(*this, names_.at(group->id)).DropDeletedTopics(before);
  const auto drop = [&](const TopicPartition& partition, const CommittedOffset& offset,
                        std::set<TopicPartition> Changed::*changed) {
    if (topics_->partitions.contains(partition.topic)) return false;
    const bool existed =
        before.partitions.contains(partition.topic) || offset.holder != GroupEpoch{} ||
        (offset.metadata_index != Index{} && offset.metadata_index < topics_->revision);
    if (existed) (changed_[group->id].*changed).insert(partition);
    return existed;
  };
  std::erase_if(group->offsets, [&](const auto& entry) {
    return drop(entry.first, entry.second, &Changed::offsets);
  });
  std::erase_if(group->pending, [&](const auto& entry) {
    return drop(entry.first, entry.second.offset, &Changed::pending);
  });
  EraseCursors(group, [this](const TopicPartition& partition, const GroupCursor& cursor) {
    return !topics_->partitions.contains(partition.topic) &&
           cursor.metadata_index < topics_->revision;
  });
}

absl::Status GroupCore::Undecided(const PendingOffset& pending) {
  return MakeError(Reason::UNSTABLE_OFFSET_COMMIT, "the open transaction of \"",
                   pending.transaction.id, "\" has a pending commit of the offset");
}

bool GroupCore::EndTransaction(const GroupTimes& times, const ProducerPair& pair,
                               TransactionOutcome outcome, size_t max_bytes, uint64_t decision) {
  // The answer says that nothing is pending: only who still decides may say so.
  Confirm();
  const auto at = undecided_.find(pair);
  if (at == undecided_.end()) return true;
  const bool counts =
      outcome == TransactionOutcome::kCommitted || Planted(GroupDefect::kAbortedOffsetCounts);
  size_t bytes = 0;
  bool later = false;  // some offsets belong to the producer's next transaction
  for (const ConsumerGroupId id : at->second) {
    const auto name = names_.find(id);
    if (name == names_.end()) continue;  // it was deleted
    NamedGroup& named = *groups_.find(name->second);
    std::vector<TopicPartition> partitions;
    for (const auto& [partition, pending] : named.second.pending) {
      const PendingOffset* own = FindOffsetOf(pending, pair);
      if (own == nullptr) continue;
      const bool ends = own->transaction.number <= decision;
      if (ends) partitions.push_back(partition);
      later = later || !ends;
    }
    for (const TopicPartition& partition : partitions) {
      if (bytes >= max_bytes) return false;
      bytes += PendingOffsetBytes(named.second.pending.at(partition));
      changed_[id].pending.insert(partition);
      if (counts)
        CountDeadLetters(&named,
                         FindOffsetOf(named.second.pending.at(partition), pair)->dead_letters);
      CommittedOffset offset = TakePendingOffset(&named.second, partition, pair, counts);
      offset.committed = times.wall;
      if (counts) StoreOffset(&named, partition, std::move(offset), std::nullopt);
    }
  }
  if (!later) undecided_.erase(at);
  return true;
}

absl::Status GroupCore::CheckReset(const std::string& group, bool create) {
  const Group* known = Find(group);
  if (known == nullptr)
    return create ? CheckName("group", group, kMaxGroupNameBytes) : NoGroup(group);
  VARVE_RETURN_IF_ERROR(CheckEmpty(group, *known));
  return known->pending.empty() ? absl::OkStatus() : Undecided(known->pending.begin()->second);
}

absl::Status GroupCore::Reset(const GroupTimes& times, const std::string& group,
                              const std::vector<OffsetToCommit>& offsets, bool create) {
  VARVE_RETURN_IF_ERROR(CheckReset(group, create));
  if (!groups_.contains(group)) {
    if (offsets.empty()) return absl::OkStatus();
    VARVE_RETURN_IF_ERROR(FindOrCreate(group, times.wall, /*by_kafka=*/false).status());
  }
  const auto at = groups_.find(group);
  if (at->second.type == GroupType::kShare) return ShareWindows(*this, group).Alter(times, offsets);
  for (const OffsetToCommit& item : offsets) {
    at->second.offsets[item.partition] = NewOffset(item, times.wall);
    changed_[at->second.id].offsets.insert(item.partition);
  }
  return absl::OkStatus();
}

absl::Status GroupCore::RestoreOffsets(const GroupTimes& times, const std::string& group,
                                       bool expires, const std::vector<OffsetToCommit>& offsets,
                                       bool share) {
  const Group* known = Find(group);
  if (known != nullptr && share != (known->type == GroupType::kShare))
    return MakeError(Reason::INCONSISTENT_GROUP_PROTOCOL, "group ", QuoteText(group), " was a ",
                     share ? "share" : "consumer", " group at the restore point and is a ",
                     share ? "consumer" : "share", " group now");
  if (share) {
    ShareWindows windows(*this, group);
    VARVE_RETURN_IF_ERROR(windows.Create(times.wall));
    for (const OffsetToCommit& item : offsets)
      windows.Reset(times.wall, item.partition, item.offset, /*keeps=*/false,
                    Term(item.leader_epoch));
    return absl::OkStatus();
  }
  VARVE_ASSIGN_OR_RETURN(NamedGroup* const named, FindOrCreate(group, times.wall, expires));
  for (const OffsetToCommit& item : offsets) {
    named->second.offsets[item.partition] = NewOffset(item, times.wall);
    changed_[named->second.id].offsets.insert(item.partition);
  }
  return absl::OkStatus();
}

// --- Groups
// ---------------------------------------------------------------------------------------

const Group* GroupCore::Find(const std::string& name) {
  const auto at = LookUp(name);
  return at == groups_.end() ? nullptr : &at->second;
}

absl::Status GroupCore::CheckType(const std::string& name, const Group& group) {
  if (group.type == GroupType::kNone || !NameOf(group.type).empty()) return absl::OkStatus();
  return MakeError(Reason::UNSUPPORTED_FEATURE, "group \"", name, "\" has members of type ",
                   static_cast<int>(group.type), ", which is not known to this version");
}

absl::Status GroupCore::CheckJoinable(const std::string& name, const Group& group, GroupType type) {
  VARVE_RETURN_IF_ERROR(CheckType(name, group));
  if (type == GroupType::kShare) return ShareWindows::CheckGroup(name, &group);
  if (group.type == GroupType::kShare)
    return MakeError(Reason::INCONSISTENT_GROUP_PROTOCOL, "group \"", name,
                     "\" is a share group; use another name, or delete the group");
  if (group.type == GroupType::kNone || group.type == type) return absl::OkStatus();
  return MakeError(Reason::INCONSISTENT_GROUP_PROTOCOL, "group \"", name, "\" has members of the ",
                   NameOf(group.type), " protocol, and cannot also have one of the ", NameOf(type),
                   " protocol");
}

// A group that a native client has used is kept until it is deleted.
absl::StatusOr<GroupCore::NamedGroup*> GroupCore::FindOrCreate(const std::string& name,
                                                               WallTime now, bool by_kafka) {
  const auto at = LookUp(name);
  const bool in_use = at != groups_.end() && !IsIdle(at->second);
  if (!in_use && groups_.size() - groups_.count(name) >= kMaxGroupsPerCoordinator)
    return MakeError(Reason::OVERLOADED, "the coordinator has its limit of ",
                     kMaxGroupsPerCoordinator, " groups in use");
  if (at != groups_.end()) {
    // The next coordinator then loads the group, and shows its lag.
    if (!in_use) RemoveFromIndex(name, at->second.id);
    if (!by_kafka && std::exchange(at->second.idle_since, std::nullopt))
      changed_[at->second.id].group = true;
    return &*at;
  }
  VARVE_RETURN_IF_ERROR(CheckName("group", name, kMaxGroupNameBytes));
  Group group;
  do {  // A damaged counter must not give two groups one id.
    group.id = ConsumerGroupId(NextNumber() << kCoordinatorBits | partition_);
  } while (names_.contains(group.id));
  group.created = now;
  if (by_kafka) group.idle_since = now;
  added_bytes_ += kIdleGroupBytes + name.size();
  changed_[group.id].group = true;
  names_.emplace(group.id, name);
  return &*groups_.emplace(name, std::move(group)).first;
}

absl::Status GroupCore::Delete(const std::string& name) {
  const auto at = LookUp(name);
  if (at == groups_.end()) return NoGroup(name);
  VARVE_RETURN_IF_ERROR(CheckEmpty(name, at->second));
  const ConsumerGroupId id = at->second.id;
  for (const auto& [partition, offset] : at->second.offsets) changed_[id].offsets.insert(partition);
  for (const auto& [partition, offset] : at->second.pending) changed_[id].pending.insert(partition);
  EraseCursors(&at->second, [](const auto&...) { return true; });
  if (at->second.type == GroupType::kShare)
    ShareWindows(*this, name).EraseIf([](const auto&...) { return true; });
  changed_[id].group = true;
  RemoveFromIndex(name, id);
  counts_[name];
  if (const auto offers = classic_.extract(id)) classic_bytes_ -= offers.mapped().bytes();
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
  if (entity.type == GroupEntity::kSettings) {
    VARVE_ASSIGN_OR_RETURN(GroupSettings settings, ReadSettingsValue(value));
    KeepSettings(entity.member, std::move(settings));
    return absl::OkStatus();
  }
  if (entity.type == GroupEntity::kGroup) {
    std::string name;
    Group group;
    group.id = entity.group;
    VARVE_RETURN_IF_ERROR(ReadGroupValue(value, &name, &group));
    if (!names_.emplace(group.id, name).second || groups_.contains(name))
      return MakeError(Reason::DATA_LOSS, "there are two groups \"", name, "\"");
    if (group.type == GroupType::kClassic) classic_.try_emplace(group.id, group.classic);
    groups_.emplace(std::move(name), std::move(group));
    return absl::OkStatus();
  }
  const auto name = names_.find(entity.group);
  if (name == names_.end())
    return MakeError(Reason::DATA_LOSS, "something of group ", entity.group,
                     ", which does not exist");
  NamedGroup& named = *groups_.find(name->second);
  Group& group = named.second;
  if (entity.type == GroupEntity::kOffset) {
    VARVE_ASSIGN_OR_RETURN(group.offsets[entity.partition], ReadOffsetValue(value));
    return absl::OkStatus();
  }
  if (entity.type == GroupEntity::kCursor) {
    VARVE_ASSIGN_OR_RETURN(group.cursors[entity.partition], ReadCursorValue(value));
    return absl::OkStatus();
  }
  if (entity.type == GroupEntity::kWindow)
    return ShareWindows(*this, named.first).Load(entity.partition, value);
  if (entity.type != GroupEntity::kPendingOffset) return LoadMember(entity, value, &named);
  VARVE_ASSIGN_OR_RETURN(PendingOffset pending, ReadPendingOffsetValue(value));
  undecided_[pending.transaction.pair].insert(group.id);
  for (const PendingOffset& earlier : pending.earlier)
    undecided_[earlier.transaction.pair].insert(group.id);
  group.pending[entity.partition] = std::move(pending);
  return absl::OkStatus();
}

absl::Status GroupCore::LoadMember(const GroupKey& entity, std::string_view value,
                                   NamedGroup* named) {
  auto& [name, group] = *named;
  // What they are is not known; the offsets are wanted, since transactions may decide about them.
  if (!CheckType(name, group).ok()) return absl::OkStatus();
  const bool is_member = entity.type == GroupEntity::kMember;
  if (group.type == GroupType::kClassic) {
    ClassicGroup& classic = classic_.at(group.id);
    return is_member ? classic.LoadMember(entity.member, value)
                     : classic.LoadAssignment(entity.member, value);
  }
  if (is_member) return ReadMemberValue(value, &group.members[entity.member]);
  const auto member = group.members.find(entity.member);
  if (member == group.members.end())
    return MakeError(Reason::DATA_LOSS, "an assignment of \"", entity.member,
                     "\", which is no member of group \"", name, "\"");
  return ReadAssignmentValue(value, &member->second);
}

absl::Status GroupCore::Begin(MonoTime now, std::shared_ptr<const TopicTable> topics) {
  for (auto& [name, group] : groups_) {
    for (auto& [member, known] : group.members) {
      known.heard = now;
      known.progressed = now;
      if (group.type == GroupType::kShare) continue;
      for (const auto& [partition, holding] : known.held) {
        if (!group.holders.emplace(partition, member).second)
          return MakeError(Reason::DATA_LOSS, "two members of group \"", name,
                           "\" hold one partition");
        if (holding.revoked != GroupEpoch{}) known.asked = now;
      }
    }
  }
  for (auto at = classic_.begin(); at != classic_.end();) {
    at->second.Begin(now);
    Absorb(at++);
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
  for (const std::string& name : std::exchange(changed_settings_, {})) {
    out.push_back({EncodeGroupKey({GroupEntity::kSettings, {}, name, {}}), std::nullopt});
    if (settings_.contains(name)) out.back().value = SettingsValue(settings_.at(name).overrides);
  }
  while (!changed_.empty() && bytes < max_bytes) {
    const auto next = changed_.extract(changed_.begin());
    AddChanges(next.key(), next.mapped(), &out);
    for (; counted < out.size(); ++counted)
      bytes += out[counted].key.size() + (out[counted].value ? out[counted].value->size() : 0);
  }
  return out;
}

// The value under a member's key of type kMember or kAssignment; absent if there is none.
std::optional<std::string> GroupCore::StoredMember(const Group* group, GroupEntity entity,
                                                   const std::string& member) const {
  if (group == nullptr) return std::nullopt;
  const bool is_member = entity == GroupEntity::kMember;
  if (const auto at = group->members.find(member); at != group->members.end())
    return is_member ? MemberValue(at->second) : AssignmentValue(at->second);
  const ClassicGroup* classic = FindClassic(*group);
  if (classic == nullptr) return std::nullopt;
  const auto at = classic->members().find(member);
  if (at == classic->members().end()) return std::nullopt;
  if (is_member) return ClassicMemberValue(at->second);
  if (at->second.assignment.empty()) return std::nullopt;
  return ClassicAssignmentValue(at->second);
}

// What is not there any more gets a tombstone.
void GroupCore::AddChanges(ConsumerGroupId id, const Changed& changed,
                           std::vector<storage::StateBatch::Change>* out) const {
  const auto name = names_.find(id);
  const Group* group = name == names_.end() ? nullptr : &groups_.at(name->second);
  using Value = std::optional<std::string>;
  const bool with_history = topics_->feature_level >= kOffsetHistoryFeatureLevel;
  if (changed.group)
    out->push_back({EncodeGroupKey({GroupEntity::kGroup, id, {}, {}}),
                    group == nullptr ? Value() : GroupValue(name->second, *group)});
  if (!changed.indexed_name.empty())
    out->push_back(
        {GroupIndexKey(changed.indexed_name), changed.indexed ? GroupIndexValue(id) : Value()});
  for (const std::string& member : changed.members)
    out->push_back({EncodeGroupKey({GroupEntity::kMember, id, member, {}}),
                    StoredMember(group, GroupEntity::kMember, member)});
  for (const std::string& member : changed.assignments)
    out->push_back({EncodeGroupKey({GroupEntity::kAssignment, id, member, {}}),
                    StoredMember(group, GroupEntity::kAssignment, member)});
  for (const TopicPartition& partition : changed.offsets) {
    const bool deleted = group == nullptr || !group->offsets.contains(partition);
    out->push_back({EncodeGroupKey({GroupEntity::kOffset, id, {}, partition}),
                    deleted ? Value() : OffsetValue(group->offsets.at(partition), with_history)});
  }
  for (const TopicPartition& partition : changed.pending) {
    const bool decided = group == nullptr || !group->pending.contains(partition);
    out->push_back(
        {EncodeGroupKey({GroupEntity::kPendingOffset, id, {}, partition}),
         decided ? Value() : PendingOffsetValue(group->pending.at(partition), with_history)});
  }
  for (const TopicPartition& partition : changed.windows) {
    const bool deleted = group == nullptr || !group->windows.contains(partition);
    out->push_back({EncodeGroupKey({GroupEntity::kWindow, id, {}, partition}),
                    deleted ? Value() : WindowValue(group->windows.at(partition))});
  }
  for (const TopicPartition& partition : changed.cursors) {
    const bool deleted = group == nullptr || !group->cursors.contains(partition);
    out->push_back({EncodeGroupKey({GroupEntity::kCursor, id, {}, partition}),
                    deleted ? Value() : CursorValue(group->cursors.at(partition))});
  }
}

}  // namespace varve::server
