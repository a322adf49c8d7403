// GroupCore: connects classic groups to the stored state, and applies Kafka's rules for offsets.
#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "server/groups/consumer_blobs.h"
#include "server/groups/consumer_protocol.h"
#include "server/groups/group_core.h"
#include "server/groups/group_histories.h"
#include "server/groups/group_limits.h"
#include "server/groups/group_migration.h"
#include "server/groups/group_state.h"
#include "server/groups/pending_offsets.h"
#include "server/groups/share_windows.h"

namespace varve::server {
namespace {

absl::Status NoKafkaMember(const std::string& group) {
  return MakeError(Reason::UNKNOWN_MEMBER, "group \"", group, "\" has no such member");
}

absl::Status HasNoCommittedOffsets(const std::string& group) {
  return MakeError(Reason::UNKNOWN_GROUP, "group \"", group,
                   "\" is a share group, which has no committed offsets");
}

absl::Status BehindTheMetadata() {
  return MakeError(Reason::STARTING, "the group's coordinator is reading the metadata");
}

// A commit can cross the heartbeat reply that raises the member's epoch. An older epoch is
// therefore good for the partitions that the member has held since then.
absl::Status AdmitConsumerCommit(const Group& group, const KafkaCommit& commit) {
  VARVE_ASSIGN_OR_RETURN(const GroupMember* member, FindConsumer(group, commit.id));
  const GroupEpoch epoch(static_cast<uint64_t>(std::max(0, commit.generation)));
  const auto held_since_then = [&](const OffsetToCommit& item) {
    const auto held = member->held.find(item.partition);
    return held != member->held.end() && held->second.since <= epoch;
  };
  if (epoch == member->epoch ||
      (epoch < member->epoch &&
       std::all_of(commit.offsets.begin(), commit.offsets.end(), held_since_then)))
    return absl::OkStatus();
  return MakeError(Reason::STALE_COMMIT, "the member's epoch is ", member->epoch, ", not ",
                   commit.generation);
}

// Bounds what a commit rewrites beyond its own offsets.
absl::Status CheckStacking(const Group& group, const KafkaCommit& commit) {
  size_t bytes = 0;
  for (const OffsetToCommit& item : commit.offsets) {
    const auto at = group.pending.find(item.partition);
    if (at != group.pending.end() && at->second.transaction.pair != commit.transaction->pair)
      bytes += PendingOffsetBytes(at->second);
  }
  if (bytes == 0) return absl::OkStatus();
  for (const auto& [partition, pending] : group.pending)
    for (const PendingOffset& earlier : pending.earlier) bytes += PendingOffsetBytes(earlier);
  if (bytes <= kMaxStackedOffsetBytes) return absl::OkStatus();
  return MakeError(Reason::OVERLOADED, "other open transactions have over ", kMaxStackedOffsetBytes,
                   " bytes of offsets for the same partitions");
}

bool UndoesClientCommit(const Group& group, const OffsetToCommit& item) {
  const auto at = group.offsets.find(item.partition);
  return group.pending.contains(item.partition) ||
         (at != group.offsets.end() && !at->second.copied && at->second.offset > item.offset);
}

}  // namespace

// --- Classic groups

absl::Status GroupCore::JoinClassic(const GroupTimes& times, const ClassicJoinRequest& request,
                                    const std::string& new_id, ClassicTicket ticket) {
  VARVE_RETURN_IF_ERROR(CheckClassicJoin(request));
  // A member that joins after a recovery must not be taken for one from before it.
  if (request.id.member.empty()) GroupHistories(*this, request.group).Review(times.now);
  if (const Group* known = Find(request.group); known != nullptr) {
    if (known->type == GroupType::kConsumer)
      return GroupMigration(*this, request.group).Join(times, request, new_id, ticket);
    VARVE_RETURN_IF_ERROR(CheckJoinable(request.group, *known, GroupType::kClassic));
  } else if (!request.id.member.empty()) {
    return NoKafkaMember(request.group);
  }
  VARVE_ASSIGN_OR_RETURN(NamedGroup * named, FindOrCreate(request.group, times.wall, true));
  const Group& group = named->second;
  classic_.try_emplace(group.id, group.classic);
  return WithClassic(request.group, [&](ClassicGroup& classic) {
    return classic.Join(times.now, times.wall, request, new_id, ticket);
  });
}

absl::Status GroupCore::WithClassic(const std::string& name,
                                    absl::FunctionRef<absl::Status(ClassicGroup&)> use) {
  const Group* group = Find(name);
  const auto at = group == nullptr ? classic_.end() : classic_.find(group->id);
  if (at == classic_.end()) return NoKafkaMember(name);
  at->second.AllowGrowth(kMaxClassicCoordinatorBytes -
                         std::min(classic_bytes_, kMaxClassicCoordinatorBytes));
  absl::Status status = use(at->second);
  Absorb(at);
  if (ReasonOf(status) == Reason::GROUP_FULL)
    return AddContext(status, StrCat("group \"", name, "\""));
  return status;
}

const ClassicGroup* GroupCore::FindClassic(const Group& group) const {
  const auto at = classic_.find(group.id);
  return at == classic_.end() ? nullptr : &at->second;
}

std::map<TopicPartition, std::string> GroupCore::ClassicHolders(const Group& group) const {
  std::map<TopicPartition, std::string> out;
  if (group.type != GroupType::kClassic || group.classic.state != ClassicState::kStable ||
      group.classic.protocol_type != kConsumerProtocolType)
    return out;
  for (const auto& [id, member] : FindClassic(group)->members()) {
    const auto assigned = ReadAssignedPartitions(member.assignment).value_or(PartitionsByTopic{});
    for (const auto& [name, numbers] : assigned) {
      const auto topic = topics_->topics.find(name);
      if (topic == topics_->topics.end()) continue;
      const uint32_t count = topics_->partitions.at(topic->second);
      for (const uint32_t number : numbers)
        if (number < count) out.emplace(TopicPartition{topic->second, PartitionId(number)}, id);
    }
  }
  return out;
}

// Moves the effects of a classic group into the changes, and drops the group if it is idle.
void GroupCore::Absorb(ClassicGroups::iterator at) {
  const std::string& name = names_.at(at->first);
  Group& group = groups_.at(name);
  classic_bytes_ -= at->second.bytes();
  ClassicGroup::Effects effects = at->second.TakeEffects();
  classic_bytes_ += at->second.bytes();
  for (ClassicAnswer& answer : effects.answers) classic_answers_.push_back(std::move(answer));
  if (!effects.members.empty()) changed_[group.id].members.merge(effects.members);
  if (!effects.assignments.empty()) changed_[group.id].assignments.merge(effects.assignments);
  for (RebalanceCause& cause : effects.causes) counts_[name].causes.push_back(std::move(cause));
  if (effects.rebalances > 0) counts_[name].rebalances += effects.rebalances;
  if (effects.members_expired > 0) counts_[name].members_expired += effects.members_expired;
  if (group.classic != at->second.header()) {
    group.classic = at->second.header();
    changed_[group.id].group = true;
  }
  group.classic_members = at->second.members().size();
  if (group.classic_members > 0 && group.type != GroupType::kClassic) {
    group.type = GroupType::kClassic;
    group.dead_letters.last_member_was_loop = false;
    changed_[group.id].group = true;
  }
  if (group.classic_members == 0 && group.type == GroupType::kClassic) BecomeEmpty(&group);
  if (at->second.idle()) classic_.erase(at);
}

// --- Offsets

absl::Status GroupCore::AdmitKafkaCommit(MonoTime now, const Group* group,
                                         const KafkaCommit& commit) {
  const bool from_member =
      commit.generation >= 0 || !commit.id.member.empty() || !commit.id.instance.empty();
  if (group == nullptr && commit.generation >= 0)
    return MakeError(Reason::ILLEGAL_GENERATION, "group \"", commit.group, "\" does not exist");
  if (group == nullptr || (group->type == GroupType::kNone && commit.generation < 0))
    return absl::OkStatus();
  VARVE_RETURN_IF_ERROR(CheckType(commit.group, *group));
  if (group->type == GroupType::kShare) return HasNoCommittedOffsets(commit.group);
  // Before version 3, TxnOffsetCommit cannot name a member.
  if (!from_member && commit.transaction && group->type != GroupType::kNative)
    return absl::OkStatus();
  if (const auto at = group->members.find(commit.id.member);
      at != group->members.end() && at->second.is_classic())
    return GroupMigration(*this, commit.group).AdmitCommit(now, commit);
  if (group->type == GroupType::kConsumer) return AdmitConsumerCommit(*group, commit);
  return WithClassic(commit.group, [&](ClassicGroup& classic) {
    return classic.AdmitCommit(now, commit.id, commit.generation, commit.transaction.has_value());
  });
}

// The later write wins: a plain commit removes the pending offsets, which could only undo it.
absl::Status GroupCore::CommitKafka(const GroupTimes& times, const KafkaCommit& commit) {
  GroupHistories(*this, commit.group).ReviewCommit(times.now, commit.offsets);
  VARVE_RETURN_IF_ERROR(AdmitKafkaCommit(times.now, Find(commit.group), commit));
  if (commit.offsets.empty()) return absl::OkStatus();
  for (const OffsetToCommit& item : commit.offsets)
    if (!topics_->partitions.contains(item.partition.topic)) return BehindTheMetadata();
  VARVE_ASSIGN_OR_RETURN(NamedGroup * named, FindOrCreate(commit.group, times.wall, true));
  Group& group = named->second;
  if (commit.transaction) VARVE_RETURN_IF_ERROR(CheckStacking(group, commit));
  for (const OffsetToCommit& item : commit.offsets) {
    if (commit.copied && UndoesClientCommit(group, item)) continue;
    if (!commit.transaction && group.pending.erase(item.partition) > 0)
      changed_[group.id].pending.insert(item.partition);
    CommittedOffset offset = NewOffset(item, times.wall);
    offset.copied = commit.copied;
    if (!commit.copied)
      offset.history = GroupHistories(*this, commit.group).OfCommit(item, commit.generation >= 0);
    StoreOffset(named, item.partition, std::move(offset), commit.transaction);
  }
  return absl::OkStatus();
}

absl::Status GroupCore::CheckOffsetsReadable(const Group& group) const {
  for (const auto& [partition, offset] : group.offsets)
    if (offset.metadata_index > topics_->revision) return BehindTheMetadata();
  for (const auto& [partition, pending] : group.pending)
    if (pending.offset.metadata_index > topics_->revision) return BehindTheMetadata();
  return CheckTopics(group);
}

absl::StatusOr<std::set<TopicId>> GroupCore::TopicsInUse(const std::string& name,
                                                         const Group& group) const {
  VARVE_RETURN_IF_ERROR(CheckType(name, group));
  std::set<TopicId> out;
  for (const auto& [topic, partitions] : group.topics) out.insert(topic);
  for (const auto& [source, redrive] : RedrivesOf(name).by_source())
    if (group.topics.contains(source)) out.insert(redrive.id);
  if (group.type != GroupType::kClassic) return out;
  const auto topics = FindClassic(group)->SubscribedTopics();
  if (!topics || group.classic.protocol_type != kConsumerProtocolType)
    return MakeError(Reason::GROUP_NOT_EMPTY, "group \"", name,
                     "\" has members, and their subscriptions are not known");
  for (const std::string& topic : *topics)
    if (const auto at = topics_->topics.find(topic); at != topics_->topics.end())
      out.insert(at->second);
  return out;
}

absl::StatusOr<std::vector<absl::Status>> GroupCore::DeleteOffsets(
    const std::string& name, const std::vector<TopicPartition>& partitions) {
  const auto at = LookUp(name);
  if (at == groups_.end())
    return MakeError(Reason::UNKNOWN_GROUP, "group \"", name, "\" does not exist");
  Group& group = at->second;
  if (group.type == GroupType::kShare) return HasNoCommittedOffsets(name);
  VARVE_RETURN_IF_ERROR(CheckOffsetsReadable(group));
  VARVE_ASSIGN_OR_RETURN(const std::set<TopicId> in_use, TopicsInUse(name, group));
  Confirm();
  std::vector<absl::Status> results;
  for (const TopicPartition& partition : partitions) {
    if (in_use.contains(partition.topic)) {
      results.push_back(MakeError(Reason::GROUP_SUBSCRIBED_TO_TOPIC, "a member of group \"", name,
                                  "\" subscribes to the topic"));
      continue;
    }
    EraseOffset(&group, partition);
    results.emplace_back();
  }
  return results;
}

void GroupCore::EraseOffset(Group* group, const TopicPartition& partition) {
  if (group->offsets.erase(partition) > 0) changed_[group->id].offsets.insert(partition);
  if (group->pending.erase(partition) > 0) changed_[group->id].pending.insert(partition);
  if (group->cursors.erase(partition) > 0) changed_[group->id].cursors.insert(partition);
  group->commit_steps.erase(partition);
}

absl::StatusOr<size_t> GroupCore::GiveUpTopic(const std::string& name, TopicId topic,
                                              bool dry_run) {
  const auto at = LookUp(name);
  if (at == groups_.end())
    return MakeError(Reason::UNKNOWN_GROUP, "group \"", name, "\" does not exist");
  Group& group = at->second;
  VARVE_RETURN_IF_ERROR(CheckOffsetsReadable(group));
  VARVE_ASSIGN_OR_RETURN(const std::set<TopicId> in_use, TopicsInUse(name, group));
  const auto is_of_topic = [topic](const TopicPartition& partition, const auto&...) {
    return partition.topic == topic;
  };
  // A member that is still giving a partition up would commit it again.
  if (in_use.contains(topic) ||
      std::ranges::any_of(group.holders, [&](const auto& held) { return is_of_topic(held.first); }))
    return MakeError(
        Reason::GROUP_SUBSCRIBED_TO_TOPIC, "a member of group \"", name,
        "\" subscribes to the topic; a consumer that has died counts until its session times out");
  Confirm();
  std::set<TopicPartition> partitions;
  const auto collect = [&](const auto&... maps) {
    const auto add = [&](const auto& entry) {
      if (is_of_topic(entry.first)) partitions.insert(entry.first);
    };
    (std::ranges::for_each(maps, add), ...);
  };
  collect(group.offsets, group.pending, group.cursors, group.windows);
  if (dry_run) return partitions.size();
  for (const TopicPartition& partition : partitions) EraseOffset(&group, partition);
  if (group.type == GroupType::kShare) ShareWindows(*this, name).EraseIf(is_of_topic);
  return partitions.size();
}

}  // namespace varve::server
