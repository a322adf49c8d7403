#include "server/groups/group_migration.h"

#include <algorithm>
#include <utility>
#include "common/base/error.h"
#include "common/base/text.h"
#include "server/groups/consumer_blobs.h"
#include "server/groups/consumer_protocol.h"
#include "server/groups/group_limits.h"
#include "server/groups/reconciliation.h"

namespace varve::server {
namespace {

absl::Status MustJoinAgain() {
  return MakeError(Reason::REBALANCE_IN_PROGRESS, "the member's assignment is changing");
}

absl::Status NoMigratingMember() {
  return MakeError(Reason::UNKNOWN_MEMBER, "the group has no classic member with this id");
}

bool IsConsumerSubscription(const std::string& protocol_type,
                            const std::vector<ClassicProtocol>& protocols) {
  return protocol_type == kConsumerProtocolType &&
         ReadOwnedPartitions(protocols.front().metadata).has_value();
}

// Leaves out what does not exist.
std::set<TopicPartition> ResolveBlobPartitions(const std::optional<PartitionsByTopic>& named,
                                               const TopicTable& topics) {
  std::set<TopicPartition> out;
  if (!named) return out;
  for (const auto& [name, numbers] : *named) {
    const auto topic = topics.topics.find(name);
    if (topic == topics.topics.end()) continue;
    for (const uint32_t number : numbers)
      if (number < topics.partitions.at(topic->second))
        out.insert({topic->second, PartitionId(number)});
  }
  return out;
}

std::string AssignmentBlobOf(const GroupMember& member, const TopicTable& topics,
                             bool with_revoked) {
  PartitionsByTopic named;
  for (const auto& [name, id] : topics.topics)
    for (auto at = member.held.lower_bound({id, PartitionId(0)});
         at != member.held.end() && at->first.topic == id; ++at)
      if (with_revoked || at->second.revoked == GroupEpoch{})
        named[name].insert(at->first.partition.value());
  return WriteAssignedPartitions(named);
}

// `Classic` is a ClassicMember or a ClassicJoinRequest.
template <class Classic>
Subscription SubscriptionOfClassic(const Classic& classic) {
  Subscription wants;
  wants.topics =
      ReadSubscribedTopics(classic.protocols.front().metadata).value_or(std::set<std::string>{});
  wants.session_timeout = classic.session_timeout;
  wants.progress_timeout =
      std::clamp(classic.rebalance_timeout, classic.session_timeout, kMaxProgressTimeout);
  return wants;
}

template <class Classic>
ConsumerDetails DetailsOfClassic(const Classic& classic, const std::string& instance) {
  ConsumerDetails details{instance, "", classic.client_host};
  for (const ClassicProtocol& protocol : classic.protocols)
    details.classic_protocols.push_back(protocol.name);
  return details;
}

ClassicMember AsClassicMember(const GroupMember& member) {
  ClassicMember classic;
  classic.instance = member.consumer->instance_id;
  classic.client_id = member.client_id;
  classic.client_host = member.consumer->client_host;
  classic.session_timeout = member.subscription.session_timeout;
  classic.rebalance_timeout = member.subscription.progress_timeout;
  classic.joined = member.joined;
  for (const std::string& name : member.consumer->classic_protocols)
    classic.protocols.push_back({name, WriteSubscribedTopics(member.subscription.topics)});
  return classic;
}

}  // namespace

// --- Converting the group

absl::Status GroupMigration::CheckUpgrade(const ClassicGroup& classic) const {
  VARVE_RETURN_IF_ERROR(core_.CheckTopics(group_));
  const ClassicHeader& header = classic.header();
  // The sticky assignors of some clients send data that the members do not need.
  const bool sticky = header.protocol == "sticky" || header.protocol == "cooperative-sticky";
  for (const auto& [id, member] : classic.members()) {
    const auto assigned = member.assignment.empty() ? std::optional(PartitionsByTopic{})
                                                    : ReadAssignedPartitions(member.assignment);
    if (!IsConsumerSubscription(header.protocol_type, member.protocols) || !assigned ||
        (!sticky && HasAssignorData(member.assignment)))
      return MakeError(Reason::INCONSISTENT_GROUP_PROTOCOL, "group \"", name_,
                       "\" cannot move to the consumer protocol while it has members that are not "
                       "consumers or that use a custom assignor");
    size_t count = 0;
    for (const auto& [topic, numbers] : *assigned) count += numbers.size();
    // Such a partition would later look free, although the member reads it.
    if (ResolveBlobPartitions(assigned, *core_.topics_).size() != count)
      return MakeError(Reason::STARTING,
                       "a member of the group has a partition that the coordinator does not know");
  }
  return absl::OkStatus();
}

absl::Status GroupMigration::Upgrade(MonoTime now) {
  const ClassicGroup& classic = *core_.FindClassic(group_);
  VARVE_RETURN_IF_ERROR(CheckUpgrade(classic));
  ++group_.epoch;
  for (const auto& [id, member] : classic.members()) {
    for (const auto& ticket : {member.waiting_join, member.waiting_sync})
      if (ticket) core_.classic_answers_.push_back({*ticket, MustJoinAgain()});
    if (!member.is_new) AdoptMember(now, id, member);
  }
  // A cooperative member may still be giving up what it owned at its last join.
  for (const auto& [id, member] : classic.members())
    if (!member.is_new)
      Hold(id,
           ResolveBlobPartitions(ReadOwnedPartitions(member.protocols.front().metadata),
                                 *core_.topics_),
           /*revoked=*/true);
  DropClassicGroup();
  group_.type = GroupType::kConsumer;
  if (group_.members.empty()) core_.BecomeEmpty(&group_);
  core_.counts_[name_].causes.push_back({"the group changed to the consumer protocol"});
  core_.MembersChanged(&group_);
  core_.Settle(now, &group_);
  return absl::OkStatus();
}

void GroupMigration::AdoptMember(MonoTime now, const std::string& id,
                                 const ClassicMember& classic) {
  GroupMember& member = group_.members[id];
  member.session = 1;
  member.client_id = classic.client_id;
  member.joined = classic.joined;
  member.epoch = member.joined_epoch = group_.epoch;
  member.subscription = SubscriptionOfClassic(classic);
  member.consumer = DetailsOfClassic(classic, classic.instance);
  member.Hear(now);
  core_.Resolve(&member);
  Hold(id, ResolveBlobPartitions(ReadAssignedPartitions(classic.assignment), *core_.topics_),
       /*revoked=*/false);
  core_.changed_[group_.id].members.insert(id);
  core_.changed_[group_.id].assignments.insert(id);
}

void GroupMigration::Hold(const std::string& id, const std::set<TopicPartition>& partitions,
                          bool revoked) {
  GroupMember& member = group_.members.at(id);
  for (const TopicPartition& partition : partitions) {
    if (!group_.holders.emplace(partition, id).second) continue;
    member.held[partition] = {group_.epoch, revoked ? group_.epoch : GroupEpoch{}};
    if (!revoked) member.target.insert(partition);
  }
}

// Only the generation stays. All classic members keep it until the group is classic again.
void GroupMigration::DropClassicGroup() {
  if (const auto dropped = core_.classic_.extract(group_.id))
    core_.classic_bytes_ -= dropped.mapped().bytes();
  group_.classic = {ClassicState::kEmpty, std::max(group_.classic.generation, 1), "", "", ""};
  group_.classic_members = 0;
  core_.changed_[group_.id].group = true;
}

// The classic group begins with a rebalance, in which the members send their metadata again. A
// group that exceeds the limits of classic groups goes on working as a consumer group.
void GroupMigration::DowngradeIfDue(MonoTime now) {
  if (group_.members.empty()) return;
  for (const auto& [id, member] : group_.members)
    if (!member.is_classic()) return;
  size_t bytes = 0;
  for (const auto& [id, member] : group_.members)
    bytes += NamedClassicMemberBytes(AsClassicMember(member));
  if (bytes > kMaxClassicGroupBytes || core_.classic_bytes_ + bytes > kMaxClassicCoordinatorBytes)
    return;
  ClassicGroup classic(ClassicHeader{ClassicState::kPreparingRebalance, group_.classic.generation,
                                     std::string(kConsumerProtocolType), "", ""});
  for (const auto& [id, member] : group_.members) {
    ClassicMember converted = AsClassicMember(member);
    // The assignment is never sent. It tells a later upgrade what the member may still own.
    converted.assignment = AssignmentBlobOf(member, *core_.topics_, /*with_revoked=*/true);
    absl::Status loaded = classic.LoadMember(id, ClassicMemberValue(converted));
    loaded.Update(classic.LoadAssignment(id, ClassicAssignmentValue(converted)));
    if (!loaded.ok()) return;  // The stored members share an instance id.
    core_.changed_[group_.id].members.insert(id);
    core_.changed_[group_.id].assignments.insert(id);
  }
  group_.members.clear();
  group_.holders.clear();
  group_.topics.clear();
  classic.Begin(now);
  core_.Absorb(core_.classic_.emplace(group_.id, std::move(classic)).first);
}

// --- Classic members of a consumer group

std::string GroupMigration::MemberOfInstance(const std::string& instance) const {
  if (instance.empty()) return "";
  for (const auto& [id, member] : group_.members)
    if (member.consumer && member.consumer->instance_id == instance) return id;
  return "";
}

// The classic members need a common assignor for the time after a downgrade.
absl::Status GroupMigration::CheckProtocols(const ClassicJoinRequest& request,
                                            const std::string& replaced) const {
  if (!IsConsumerSubscription(request.protocol_type, request.protocols))
    return MakeError(Reason::INCONSISTENT_GROUP_PROTOCOL, "only consumers can join group \"", name_,
                     "\"");
  for (const ClassicProtocol& protocol : request.protocols) {
    const auto supports = [&](const auto& named) {
      if (named.first == replaced || !named.second.is_classic()) return true;
      const std::vector<std::string>& names = named.second.consumer->classic_protocols;
      return std::find(names.begin(), names.end(), protocol.name) != names.end();
    };
    if (std::all_of(group_.members.begin(), group_.members.end(), supports))
      return absl::OkStatus();
  }
  return MakeError(Reason::INCONSISTENT_GROUP_PROTOCOL,
                   "none of the member's protocols is supported by all other classic members");
}

// A join lists all that the member still owns, so the rest of its surplus is free.
absl::StatusOr<MemberHeartbeat> GroupMigration::PrepareJoin(const ClassicJoinRequest& request,
                                                            const std::string& new_id) {
  const KafkaMemberId& id = request.id;
  MemberHeartbeat beat;
  beat.group = name_;
  beat.member = id.member.empty() ? new_id : id.member;
  beat.client_id = request.client_id;
  beat.subscription = SubscriptionOfClassic(request);
  beat.consumer = DetailsOfClassic(request, id.instance);
  if (id.member.empty()) beat.replaces = MemberOfInstance(id.instance);
  beat.session = beat.replaces.empty() ? 1 : group_.members.at(beat.replaces).session + 1;
  VARVE_RETURN_IF_ERROR(CheckProtocols(request, id.member.empty() ? beat.replaces : id.member));
  if (id.member.empty()) return beat;
  const auto owned = ResolveBlobPartitions(ReadOwnedPartitions(request.protocols.front().metadata),
                                           *core_.topics_);
  // Offered ids are not remembered. An expired member must learn that it has lost its partitions.
  if (!group_.members.contains(id.member) && id.instance.empty() && owned.empty() &&
      IsUtf8(id.member))
    return beat;
  VARVE_RETURN_IF_ERROR(FindConsumer(group_, id).status());
  GroupMember& member = group_.members.at(id.member);
  if (!member.is_classic()) return NoMigratingMember();
  beat.session = member.session;
  beat.epoch = member.epoch;
  if (ReleaseSurplus(&group_, &member, owned))
    core_.changed_[group_.id].assignments.insert(id.member);
  return beat;
}

absl::Status GroupMigration::Join(const GroupTimes& times, const ClassicJoinRequest& request,
                                  const std::string& new_id, ClassicTicket ticket) {
  VARVE_RETURN_IF_ERROR(core_.CheckTopics(group_));
  VARVE_ASSIGN_OR_RETURN(const MemberHeartbeat beat, PrepareJoin(request, new_id));
  ClassicJoinReply reply;
  reply.member = beat.member;
  reply.id_only = request.id_first && request.id.member.empty() && request.id.instance.empty();
  if (!reply.id_only) {
    VARVE_RETURN_IF_ERROR(core_.Heartbeat(times, beat).status());
    group_.members.at(beat.member).acknowledged.reset();
    DropClassicGroup();
    // The reply names no leader, so no member computes an assignment.
    reply.generation = group_.classic.generation;
    reply.protocol_type = request.protocol_type;
    reply.protocol = request.protocols.front().name;
  }
  core_.classic_answers_.push_back({ticket, ClassicReply(std::move(reply))});
  return absl::OkStatus();
}

absl::StatusOr<GroupMember*> GroupMigration::Hear(MonoTime now, const KafkaMemberId& id,
                                                  int32_t generation) {
  VARVE_RETURN_IF_ERROR(FindConsumer(group_, id).status());
  GroupMember& member = group_.members.at(id.member);
  if (!member.is_classic()) return NoMigratingMember();
  if (generation != group_.classic.generation)
    return MakeError(Reason::ILLEGAL_GENERATION, "the group is in generation ",
                     group_.classic.generation, ", not ", generation);
  member.Hear(now);
  return &member;
}

absl::Status GroupMigration::Sync(MonoTime now, const ClassicSyncRequest& request,
                                  ClassicTicket ticket) {
  VARVE_ASSIGN_OR_RETURN(const GroupMember* member, Hear(now, request.id, request.generation));
  VARVE_RETURN_IF_ERROR(core_.CheckTopics(group_));
  ClassicSyncReply reply{std::string(kConsumerProtocolType),
                         request.protocol.value_or(member->consumer->classic_protocols.front()),
                         AssignmentBlobOf(*member, *core_.topics_, /*with_revoked=*/false)};
  core_.classic_answers_.push_back({ticket, ClassicReply(std::move(reply))});
  return absl::OkStatus();
}

absl::Status GroupMigration::Heartbeat(MonoTime now, const KafkaMemberId& id, int32_t generation) {
  VARVE_ASSIGN_OR_RETURN(const GroupMember* member, Hear(now, id, generation));
  const bool gains =
      std::any_of(member->target.begin(), member->target.end(),
                  [this](const TopicPartition& one) { return !group_.holders.contains(one); });
  return gains || HasSurplus(*member) ? MustJoinAgain() : absl::OkStatus();
}

// A transaction's commit comes on another connection and may be older than the member's last join.
// The generation does not show that, because it stays the same.
absl::Status GroupMigration::AdmitCommit(MonoTime now, const KafkaCommit& commit) {
  VARVE_ASSIGN_OR_RETURN(const GroupMember* member, Hear(now, commit.id, commit.generation));
  if (!commit.transaction) return absl::OkStatus();
  for (const OffsetToCommit& item : commit.offsets)
    if (group_.topics.contains(item.partition.topic) && !member->held.contains(item.partition))
      return MakeError(Reason::ILLEGAL_GENERATION, "the member no longer has the partition");
  return absl::OkStatus();
}

absl::Status GroupMigration::Leave(MonoTime now, KafkaMemberId id) {
  if (id.member.empty()) id.member = MemberOfInstance(id.instance);
  VARVE_ASSIGN_OR_RETURN(const GroupMember* member, FindConsumer(group_, id));
  return core_.Leave(now, name_, id.member, member->session);
}

}  // namespace varve::server
