// LocalGroupService: groups as a whole.
#include <algorithm>
#include <atomic>

#include "common/base/error.h"
#include "common/base/redrive_topic.h"
#include "server/api/controller_call.h"
#include "server/api/request_scope.h"
#include "server/api/rpc_table.h"
#include "server/cluster/catalogue.h"
#include "server/coordinator/added_partitions.h"
#include "server/groups/consumer_blobs.h"
#include "server/groups/group_state.h"
#include "server/service/coordinator_listing.h"
#include "server/service/group_reset_events.h"
#include "server/service/local_group_service.h"
#include "server/service/visibility.h"
#include "varve/v1/group.pb.h"

namespace varve::server {
namespace {

GroupSummary Summarise(const std::string& name, const Group& group) {
  return {name,       group.member_count(), GroupCore::IsStable(group),
          group.type, group.classic,        group.epoch != GroupEpoch{}};
}

using GroupsGathering = CoordinatorListing<ListGroupsReply, GroupSummary, &ListGroupsReply::groups>;

ListedRows<GroupSummary> GroupsAfter(const GroupCore& core, const std::string& after,
                                     const Visibility& visible, size_t limit) {
  ListedRows<GroupSummary> out;
  core.ForEachGroup(after, [&](const std::string& name, const Group& group) {
    return !visible.Shows({Resource::Kind::kGroup, name}) ||
           out.Add(name, Summarise(name, group), limit);
  });
  return out;
}

std::vector<TopicRef> RedriveTopicsOf(const Catalogue& catalogue, const std::string& group) {
  std::vector<TopicRef> found;
  for (const std::string_view kind : {kRedriveTopicPrefix, kRedriveLogPrefix}) {
    const std::string prefix = RedriveTopicName(group, "", kind);
    for (auto next = catalogue.List(prefix, 1); !next.empty() && next[0]->name.starts_with(prefix);
         next = catalogue.List(found.back()->name, 1))
      found.push_back(next[0]);
  }
  return found;
}

// A later group of this name would get the handled letters again. The topics belong to the group,
// so its deletion needs no right on them. Answers with `deleted`, or with the first error.
void DeleteRedriveTopics(const LocalGroupServiceParts& parts, RequestContext context,
                         const std::string& group,
                         const absl::StatusOr<v1::DeleteGroupReply>& deleted,
                         const PendingRef<v1::DeleteGroupReply>& pending) {
  const std::vector<TopicRef> topics = RedriveTopicsOf(parts.catalogue, group);
  if (topics.empty()) return pending->Answer(deleted);
  context.identity.method = LoginMethod::kInternal;
  context.cancellation = std::make_shared<Cancellation>();
  context.forward = true;
  const auto left = std::make_shared<std::atomic<size_t>>(topics.size());
  const auto answer = [left, deleted, pending](const absl::StatusOr<TopicRef>& got) {
    if (!got.ok() && ReasonOf(got.status()) != Reason::UNKNOWN_TOPIC)
      return pending->Answer(got.status());
    if (--*left == 0) pending->Answer(deleted);
  };
  for (const TopicRef& topic : topics) {
    ControllerCall call;
    call.mutable_delete_topic()->set_name(topic->name);
    call.mutable_delete_topic()->set_id(std::string(topic->id.view()));
    parts.broker.CallController(context, std::move(call), answer);
  }
}

DescribedMember DescribeMember(const Catalogue& catalogue, const std::string& name,
                               const GroupMember& member, MonoTime now) {
  DescribedMember out;
  out.member = name;
  out.client_id = member.client_id;
  out.epoch = member.epoch;
  out.joined = member.joined;
  out.subscription = member.subscription;
  std::vector<TopicPartition> assigned, giving_up, awaited;
  for (const auto& [partition, holding] : member.held)
    (holding.revoked == GroupEpoch{} ? assigned : giving_up).push_back(partition);
  for (const TopicPartition& partition : member.target)
    if (!member.held.contains(partition)) awaited.push_back(partition);
  out.assigned = NamePartitions(catalogue, assigned);
  out.giving_up = NamePartitions(catalogue, giving_up);
  out.awaited = NamePartitions(catalogue, awaited);
  out.silent = now - member.heard;
  out.kafka = member.consumer.value_or(ConsumerDetails{});
  return out;
}

// An assignment counts only while the group is stable.
DescribedMember DescribeClassicMember(const ClassicHeader& group, const std::string& id,
                                      const ClassicMember& member, MonoTime now) {
  DescribedMember out;
  out.member = id;
  out.client_id = member.client_id;
  out.epoch = GroupEpoch(static_cast<uint64_t>(group.generation));
  out.joined = member.joined;
  out.subscription.session_timeout = member.session_timeout;
  out.subscription.progress_timeout = member.rebalance_timeout;
  out.silent = now - member.last_contact;
  out.kafka = {member.instance, "", member.client_host};
  const std::string* metadata = member.MetadataFor(group.protocol);
  out.classic_metadata = metadata != nullptr ? *metadata : member.protocols.front().metadata;
  if (group.state == ClassicState::kStable) out.classic_assignment = member.assignment;
  if (group.protocol_type != kConsumerProtocolType) return out;
  if (auto topics = ReadSubscribedTopics(out.classic_metadata))
    out.subscription.topics = *std::move(topics);
  const auto assigned = ReadAssignedPartitions(out.classic_assignment);
  for (const auto& [topic, numbers] : assigned.value_or(PartitionsByTopic{})) {
    out.assigned.push_back({topic, std::nullopt, {}});
    for (const uint32_t number : numbers) out.assigned.back().partitions.emplace_back(number);
  }
  return out;
}

size_t DescribedMembersBytes(const GroupCore& core, const Group& group) {
  constexpr size_t kBytesPerName = 80;
  size_t bytes = (group.holders.size() + group.windows.size()) * sizeof(DescribedPartition);
  for (const auto& [name, member] : group.members) {
    bytes += sizeof(DescribedMember) + member.subscription.pattern.size();
    for (const std::string& topic : member.subscription.topics)
      bytes += kBytesPerName + topic.size();
  }
  if (group.type != GroupType::kClassic) return bytes;
  for (const auto& [id, member] : core.FindClassic(group)->members()) {
    bytes += sizeof(DescribedMember) + member.assignment.size();
    for (const ClassicProtocol& protocol : member.protocols) bytes += protocol.metadata.size();
  }
  return bytes;
}

// The opaque bytes of classic members stay, as in Kafka.
void HideTopicsOfGroup(const Visibility& visible, DescribeGroupReply* group) {
  std::erase_if(group->partitions,
                [&](const DescribedPartition& one) { return !visible.Topic(one.committed.topic); });
  for (DescribedMember& member : group->members) {
    std::erase_if(member.subscription.topics,
                  [&](const std::string& topic) { return !visible.Topic(topic); });
    for (auto* topics : {&member.assigned, &member.giving_up, &member.awaited})
      visible.KeepTopics(topics);
  }
}

}  // namespace

void LocalGroupService::ListGroups(RequestContext context, v1::ListGroupsRequest request,
                                   Reply<ListGroupsReply> reply) {
  AdminRequest described(request, PageScope(request.page_token()));
  const auto required = RequiredCoordinators::Take(&described.required_features);
  auto pending = Admit(context, Rpc::kListGroups, described, std::move(reply));
  if (!pending) return;
  const auto list = [visible = Visibility(parts_.gate, context), after = request.page_token()](
                        GroupCore& core, size_t limit) {
    return GroupsAfter(core, after, visible, limit);
  };
  GroupsGathering::Run<GroupCoordinator>(parts_.host, parts_.catalogue.Find(kGroupsTopic),
                                         std::move(pending), request.page_size(), required, list);
}

void LocalGroupService::DescribeGroup(RequestContext context, DescribeGroupRequest request,
                                      Reply<DescribeGroupReply> reply) {
  reply = Filtered(parts_.gate, context, std::move(reply), HideTopicsOfGroup);
  auto pending = Admit(context, Rpc::kDescribeGroup, request, std::move(reply));
  if (!pending) return;
  const auto describe = [this, request, pending](
                            GroupCore& core,
                            const GroupTimes& times) -> absl::StatusOr<DescribeGroupReply> {
    const std::string& name = request.group;
    const Group* group = core.Find(name);
    if (group == nullptr)
      return MakeError(Reason::UNKNOWN_GROUP, "group \"", name, "\" does not exist");
    VARVE_RETURN_IF_ERROR(GroupCore::CheckType(name, *group));
    const size_t offsets = request.members_only ? 0 : DescribedOffsetsBytes(*group);
    VARVE_RETURN_IF_ERROR(pending->ReserveReply(offsets + DescribedMembersBytes(core, *group)));
    return Describe(core, request, *group, times.now);
  };
  route_.With(request.group, std::move(pending),
              [this, describe, name = request.group](GroupCoordinator& coordinator,
                                                     PendingRef<DescribeGroupReply> answer) {
                coordinator.AskAboutOffsets<DescribeGroupReply>(
                    name, describe, [this, answer](absl::StatusOr<DescribeGroupReply> got) {
                      if (!got.ok()) return answer->Answer(got.status());
                      AddLag(*std::move(got), answer);
                    });
              });
}

DescribeGroupReply LocalGroupService::Describe(const GroupCore& core,
                                               const DescribeGroupRequest& request,
                                               const Group& group, MonoTime now) const {
  DescribeGroupReply out;
  out.summary = Summarise(request.group, group);
  out.id = group.id;
  out.epoch = group.epoch;
  out.dead_letters = group.dead_letters;
  out.assignor = GroupCore::AssignorOf(group);
  for (const auto& [member, known] : group.members)
    out.members.push_back(DescribeMember(parts_.catalogue, member, known, now));
  const bool classic = group.type == GroupType::kClassic;
  if (classic) {
    out.epoch = GroupEpoch(static_cast<uint64_t>(group.classic.generation));
    for (const auto& [id, member] : core.FindClassic(group)->members())
      out.members.push_back(DescribeClassicMember(group.classic, id, member, now));
  }
  if (request.members_only) return out;
  const auto holders = classic ? core.ClassicHolders(group) : group.holders;
  const auto positions = LagPositionsOf(parts_.catalogue, core, request.group, group);
  std::set<TopicPartition> partitions;
  for (const auto& [partition, holder] : holders) partitions.insert(partition);
  for (const auto& [partition, offset] : group.offsets) partitions.insert(partition);
  for (const auto& [partition, offset] : group.pending) partitions.insert(partition);
  if (group.type != GroupType::kShare)
    for (const auto& [partition, position] : positions) partitions.insert(partition);
  for (const TopicPartition& partition : partitions) {
    if (!parts_.catalogue.FindById(partition.topic)) continue;  // its topic was deleted
    const auto offset = group.offsets.find(partition);
    const auto holder = holders.find(partition);
    out.partitions.push_back(
        {NameOffset(partition, offset == group.offsets.end() ? nullptr : &offset->second),
         holder == holders.end() ? "" : holder->second});
    if (const auto pending = group.pending.find(partition); pending != group.pending.end())
      out.partitions.back().pending = pending->second;
    // Only a partition whose first offset is pending has no position.
    const auto position = positions.find(partition);
    out.partitions.back().position =
        position != positions.end() ? position->second : ReadingPosition{};
  }
  for (const auto& [partition, window] : group.windows) {
    if (!parts_.catalogue.FindById(partition.topic)) continue;
    CommittedOffset start;
    start.offset = window.progress.start;
    start.leader_epoch = static_cast<uint32_t>(window.leader_epoch.value());
    start.committed = window.written;
    out.partitions.emplace_back().committed =
        NameOffset(partition, window.started() ? &start : nullptr);
    if (window.started())
      out.partitions.back().position = ReadingPosition{start.offset, window.progress.completed()};
  }
  return out;
}

void LocalGroupService::DeleteGroup(RequestContext context, v1::DeleteGroupRequest request,
                                    Reply<v1::DeleteGroupReply> reply) {
  const AdminRequest described(request, RequestScope().AddGroup(request.group()));
  const auto resets =
      ResetEvents::For(parts_.gate.events(), parts_.catalogue, context, request.group(), &reply);
  auto pending = Admit(context, Rpc::kDeleteGroup, described, std::move(reply));
  if (!pending) return;
  const auto remove = [name = request.group(), resets](
                          GroupCore& core,
                          const GroupTimes&) -> absl::StatusOr<v1::DeleteGroupReply> {
    resets->WatchWholeGroup(core);
    VARVE_RETURN_IF_ERROR(core.Delete(name));
    resets->Compare(core);
    return v1::DeleteGroupReply{};
  };
  const auto finish = [this, context, name = request.group(),
                       pending](const absl::StatusOr<v1::DeleteGroupReply>& deleted) {
    // An earlier attempt may have deleted only the group.
    if (!deleted.ok() && ReasonOf(deleted.status()) != Reason::UNKNOWN_GROUP)
      return pending->Answer(deleted);
    DeleteRedriveTopics(parts_, context, name, deleted, pending);
  };
  route_.With(
      request.group(), std::move(pending),
      [remove, finish](GroupCoordinator& coordinator, const PendingRef<v1::DeleteGroupReply>&) {
        coordinator.Ask<v1::DeleteGroupReply>(0, remove, finish);
      });
}

void LocalGroupService::DeleteGroupOffsets(RequestContext context,
                                           v1::DeleteGroupOffsetsRequest request,
                                           Reply<v1::DeleteGroupOffsetsReply> reply) {
  const AdminRequest described(request,
                               RequestScope().AddGroup(request.group()).AddTopic(request.topic()));
  const auto resets =
      ResetEvents::For(parts_.gate.events(), parts_.catalogue, context, request.group(), &reply);
  auto pending = Admit(context, Rpc::kDeleteGroupOffsets, described, std::move(reply));
  if (!pending) return;
  const auto topic = ResolveTopic(parts_.catalogue, request.topic(), std::nullopt);
  if (!topic.ok()) return pending->AnswerLater(topic.status());
  const auto remove = [request, resets, id = (*topic)->id](
                          GroupCore& core,
                          const GroupTimes&) -> absl::StatusOr<v1::DeleteGroupOffsetsReply> {
    resets->WatchWholeGroup(core);
    VARVE_ASSIGN_OR_RETURN(const size_t partitions,
                           core.GiveUpTopic(request.group(), id, request.dry_run()));
    resets->Compare(core);
    v1::DeleteGroupOffsetsReply out;
    out.set_partitions(static_cast<uint32_t>(partitions));
    return out;
  };
  route_.Ask(request.group(), std::move(pending), (*topic)->partitions.size() * kOffsetBytes,
             remove);
}

}  // namespace varve::server
