#include "server/mirror/offset_sync.h"

#include <algorithm>

#include "common/base/murmur2.h"
#include "common/base/text.h"
#include "server/api/share_group_service.h"
#include "server/cluster/catalogue.h"
#include "server/cluster/internal_topics.h"
#include "server/groups/group_limits.h"

namespace varve::server::mirror {
namespace {

// A commit restarts the group's expiry here.
constexpr int64_t kOffsetRefreshMs = 600'000;
constexpr size_t kOffsetCallBytes = 256 * limits::kKiB;

bool HasHadMembers(const GroupSummary& group) {
  return group.members > 0 || group.was_assigned || !group.classic.protocol_type.empty();
}

GroupId CoordinatorOf(const std::string& group) {
  return kFirstGroupsPartition + PartitionForKey(group, kGroupsPartitions);
}

AsyncOr<bool> SettingsDiffer(LocalCluster& local, const std::string& name,
                             const SourceGroup& group) {
  if (!group.share) co_return false;
  const GroupSettingsRequest request{name};
  VARVE_CO_ASSIGN_OR_RETURN(const GroupSettingsReply here,
                            co_await local.Ask(local.services().groups.share(),
                                               &ShareGroupService::GetSettings, request));
  const auto wanted = ChangedGroupSettings(here.overrides, {group.settings});
  co_return !wanted.ok() || wanted->overrides != here.overrides;
}

Async<absl::Status> StoreSettings(LocalCluster& local, const std::string& name,
                                  const SourceGroup& group, bool validate_only) {
  const GroupSettingsRequest request{name, {group.settings}, validate_only};
  const auto altered = co_await local.Ask(local.services().groups.share(),
                                          &ShareGroupService::AlterSettings, request);
  co_return altered.status();
}

// A call without offsets only asks about the group.
AsyncOr<stored::MirrorAnswer> CallCoordinator(LocalCluster& local, const stored::MirrorCall& call) {
  VARVE_CO_ASSIGN_OR_RETURN(const std::string reply,
                            co_await local.CallLeader(CoordinatorOf(call.group()), call));
  stored::MirrorAnswer answer;
  answer.ParseFromString(reply);
  co_return answer;
}

Async<absl::Status> CheckGroup(LocalCluster& local, const std::string& name,
                               const SourceGroup& group) {
  if (name.empty() || name.size() > kMaxGroupNameBytes)
    co_return MakeError(Reason::INVALID_REQUEST, "a name has 1 to ", kMaxGroupNameBytes, " bytes");
  for (const auto& [partition, offset] : group.offsets)
    if (offset.metadata.size() > kMaxOffsetMetadataBytes)
      co_return MakeError(Reason::OFFSET_METADATA_TOO_LARGE, "the metadata of an offset may have ",
                          kMaxOffsetMetadataBytes, " bytes");
  if (group.share)
    VARVE_CO_RETURN_IF_ERROR(co_await StoreSettings(local, name, group, /*validate_only=*/true));
  if (local.catalogue().Find(kGroupsTopic) == nullptr) co_return absl::OkStatus();
  stored::MirrorCall call = CallOf(stored::MirrorCall::KIND_OFFSETS);
  call.set_group(name);
  call.set_share(group.share);
  VARVE_CO_ASSIGN_OR_RETURN(const stored::MirrorAnswer answer,
                            co_await CallCoordinator(local, call));
  if (answer.has_members())
    co_return MakeError(Reason::GROUP_NOT_EMPTY, "a group of that name has members here");
  co_return absl::OkStatus();
}

}  // namespace

Job CheckGroupSettings(MirrorScope& scope, const SourceGroups& groups, Problems* problems) {
  for (const auto& entry : groups)
    if (const absl::Status fits = co_await CheckGroup(scope.local, entry.first, entry.second);
        !fits.ok())
      problems->push_back(
          OffsetProblem(entry.first, StrCat("cannot be stored here: ", MessageOf(fits)), false));
}

Job OffsetSender::Send(const SourceGroups& groups, const pb::Mirror& status, Problems* problems) {
  std::map<PartitionName, Offset> ends;
  for (const pb::MirrorPartition& partition : status.partitions())
    if (partition.checked())
      ends[{partition.topic(), partition.partition()}] = Offset(partition.end_offset());
  for (const auto& entry : groups) {
    const std::string& group = entry.first;
    GroupOffsets offsets;
    for (const auto& [name, offset] : entry.second.offsets)
      if (const auto end = ends.find(name); end != ends.end())
        offsets[name] = {std::min(offset.offset, end->second), offset.metadata};
    if (const absl::Status sent = co_await SendGroup(group, entry.second, offsets, problems);
        !sent.ok())
      problems->push_back(OffsetProblem(group, StrCat("cannot be stored here: ", MessageOf(sent))));
  }
}

Async<absl::Status> OffsetSender::SendGroup(const std::string& name, const SourceGroup& group,
                                            const GroupOffsets& offsets, Problems* problems) {
  VARVE_CO_ASSIGN_OR_RETURN(const stored::MirrorAnswer answer,
                            co_await SendOffsets(name, group.share, offsets));
  if (answer.used_here())
    problems->push_back(
        OffsetProblem(name,
                      "has been used here, and keeps offsets that differ from "
                      "the source's; delete it here to take the source's, or there to keep these",
                      false));
  VARVE_CO_ASSIGN_OR_RETURN(const bool differ, co_await SettingsDiffer(scope_.local, name, group));
  if (differ && !answer.had_members())
    co_return co_await StoreSettings(scope_.local, name, group, /*validate_only=*/false);
  if (differ)
    problems->push_back(ShareAdvice(
        name, "has had members here, and keeps settings that differ from the source's"));
  co_return absl::OkStatus();
}

AsyncOr<stored::MirrorAnswer> OffsetSender::SendOffsets(const std::string& group, bool share,
                                                        const GroupOffsets& offsets) {
  LocalCluster& local = scope_.local;
  if (local.catalogue().Find(kGroupsTopic) == nullptr) {
    const ControllerCall ensure = EnsureTopicCall(kGroupsTopic);
    const auto ensured =
        co_await local.Ask(local.services().broker, &BrokerService::CallController, ensure);
    VARVE_CO_RETURN_IF_ERROR(ensured.status());
  }
  stored::MirrorAnswer all;
  auto at = offsets.begin();
  do {
    stored::MirrorCall call = CallOf(stored::MirrorCall::KIND_OFFSETS, scope_.spec.name());
    call.set_group(group);
    call.set_share(share);
    call.set_controller_term(term_.value());
    call.set_sent_ns(local.Now().value());
    for (size_t bytes = 0; at != offsets.end() && bytes < kOffsetCallBytes; ++at) {
      stored::MirrorCall::GroupOffset& out = *call.add_offsets();
      out.set_topic(at->first.first);
      out.set_partition(at->first.second);
      out.set_offset(at->second.offset.value());
      out.set_metadata(at->second.metadata);
      bytes += kSourceOffsetOverhead + out.ByteSizeLong();
    }
    VARVE_CO_ASSIGN_OR_RETURN(const stored::MirrorAnswer answer,
                              co_await CallCoordinator(local, call));
    all.MergeFrom(answer);
  } while (at != offsets.end());
  co_return all;
}

// The source's leader epoch is dropped: here it would look like a term, and so like a divergence.
AsyncOr<stored::MirrorAnswer> OffsetReceiver::Commit(const stored::MirrorCall& call) {
  const DescribeGroupRequest describe{.group = call.group(), .members_only = true};
  const auto group =
      co_await local_.Ask(local_.services().groups, &GroupService::DescribeGroup, describe);
  if (!group.ok() && ReasonOf(group.status()) != Reason::UNKNOWN_GROUP) co_return group.status();
  stored::MirrorAnswer answer;
  std::map<PartitionName, CommittedOffset> here;
  if (group.ok()) {
    if (call.share() != (group->summary.type == GroupType::kShare))
      co_return MakeError(Reason::INCONSISTENT_GROUP_PROTOCOL, "the group of that name here is ",
                          call.share() ? "no" : "a", " share group; delete it");
    answer.set_had_members(HasHadMembers(group->summary));
    answer.set_has_members(group->summary.members > 0);
    VARVE_CO_ASSIGN_OR_RETURN(here, co_await OffsetsHere(call));
  }
  if (call.offsets().empty()) co_return answer;
  const std::pair<uint64_t, int64_t> sent(call.controller_term(), call.sent_ns());
  if (sent < newest_[call.mirror()])
    co_return MakeError(Reason::CANCELLED, "later offsets have overtaken these");
  newest_[call.mirror()] = sent;
  KafkaCommitRequest commit{.group = call.group()};
  commit.copied = !call.share();
  const WallTime now = local_.runtime().clock.Wall();
  for (const stored::MirrorCall::GroupOffset& one : call.offsets()) {
    const TopicRef topic = local_.catalogue().Find(one.topic());
    if (topic != nullptr && !topic->mirrored) continue;
    const auto at = here.find({one.topic(), one.partition()});
    const CommittedOffset current = at == here.end() ? CommittedOffset{Offset{-1}} : at->second;
    const bool equal = current.offset == Offset(one.offset());
    // An offset that release 0.3.0 has copied lacks the mark, and gets it here.
    const bool own = current.copied || (!answer.had_members() && (equal || !commit.copied));
    const bool may_move = !answer.has_members() && (own || current.offset < Offset(one.offset()));
    if (!equal && !may_move) answer.set_used_here(true);
    // Setting a start offset again would discard the acknowledgements after it.
    const bool stale =
        !call.share() && (current.metadata != one.metadata() || current.copied != commit.copied ||
                          now - current.committed > kOffsetRefreshMs);
    if (may_move && (!equal || stale))
      commit.offsets.push_back(
          {one.topic(), {}, PartitionId(one.partition()), Offset(one.offset()), one.metadata()});
  }
  if (!commit.offsets.empty()) VARVE_CO_RETURN_IF_ERROR(co_await Store(commit, call.share()));
  co_return answer;
}

AsyncOr<std::map<PartitionName, CommittedOffset>> OffsetReceiver::OffsetsHere(
    const stored::MirrorCall& call) {
  GroupService& groups = local_.services().groups;
  FetchOffsetsReply fetched;
  if (call.share()) {
    const DescribeGroupRequest describe{call.group(), {}};
    VARVE_CO_ASSIGN_OR_RETURN(const DescribeGroupReply group,
                              co_await local_.Ask(groups, &GroupService::DescribeGroup, describe));
    for (const DescribedPartition& one : group.partitions) fetched.offsets.push_back(one.committed);
  } else {
    const KafkaFetchOffsetsRequest fetch{call.group()};
    VARVE_CO_ASSIGN_OR_RETURN(
        fetched, co_await local_.Ask(groups.kafka(), &KafkaGroupService::FetchOffsets, fetch));
  }
  std::map<PartitionName, CommittedOffset> here;
  for (const FetchedOffset& one : fetched.offsets)
    if (one.committed) here[{one.topic, one.partition.value()}] = *one.committed;
  co_return here;
}

Async<absl::Status> OffsetReceiver::Store(const KafkaCommitRequest& commit, bool share) {
  GroupService& groups = local_.services().groups;
  if (share) {
    AlterShareOffsetsRequest alter{commit.group, {}};
    for (const CommitOffsetsRequest::Item& one : commit.offsets)
      alter.offsets.push_back({one.topic, one.partition, one.offset});
    VARVE_CO_ASSIGN_OR_RETURN(
        const ShareOffsetsReply altered,
        co_await local_.Ask(groups.share(), &ShareGroupService::AlterOffsets, alter));
    for (const ShareOffsetsReply::Result& result : altered.results)
      VARVE_CO_RETURN_IF_ERROR(result.status);
    co_return absl::OkStatus();
  }
  VARVE_CO_ASSIGN_OR_RETURN(
      const CommitOffsetsReply reply,
      co_await local_.Ask(groups.kafka(), &KafkaGroupService::CommitOffsets, commit));
  for (const CommitOffsetsReply::Result& result : reply.results)
    VARVE_CO_RETURN_IF_ERROR(result.status);
  co_return absl::OkStatus();
}

}  // namespace varve::server::mirror
