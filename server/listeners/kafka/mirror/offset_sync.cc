#include "server/listeners/kafka/mirror/offset_sync.h"

#include <algorithm>

#include "common/base/murmur2.h"
#include "common/base/text.h"
#include "server/api/feature_level.h"
#include "server/api/share_group_service.h"
#include "server/listeners/kafka/admin_apis.h"
#include "server/listeners/kafka/wire/describe_configs.h"
#include "server/listeners/kafka/wire/describe_groups.h"
#include "server/listeners/kafka/wire/describe_share_group_offsets.h"
#include "server/listeners/kafka/wire/list_groups.h"
#include "server/listeners/kafka/wire/offset_fetch.h"

namespace varve::server::mirror {
namespace {

// A commit restarts the group's expiry here.
constexpr Nanos kOffsetRefreshInterval = 600 * kSecond;
// How long one listing of all groups waits for coordinators that are loading or moving.
constexpr Nanos kCoordinatorPatience = 3 * kSecond;
constexpr size_t kOffsetCallBytes = 256 * limits::kKiB;
// The controller holds all copied offsets in memory.
constexpr size_t kMaxSourceOffsetBytes = 32 * limits::kMiB;
constexpr size_t kSourceOffsetOverhead = 128;
// A value that is cut to this length is too long for any setting.
constexpr size_t kMaxSourceSettingBytes = 256;

Problem OffsetProblem(const std::string& group, std::string_view what, bool blocking = true) {
  return {kOffsetsNotCopied, StrCat("group ", QuoteText(group), " ", what), {}, blocking};
}

AsyncOr<GroupOffsets> FetchGroupOffsets(SourceClient& source, const std::string& broker,
                                        const std::string& group,
                                        const std::set<std::string>& topics, bool require_stable) {
  kafka::wire::OffsetFetchRequest request;
  request.group_id = group;
  request.require_stable = require_stable;
  VARVE_CO_ASSIGN_OR_RETURN(const auto response, co_await source.Ask(broker, request, 2, 7));
  GroupOffsets out;
  // Groups of other kinds have no offsets.
  if (response.error_code == kafka::ErrorCode::GROUP_ID_NOT_FOUND) co_return out;
  kafka::ErrorCode error = response.error_code;
  for (const auto& topic : response.topics) {
    if (!topics.contains(topic.name)) continue;
    for (const auto& partition : topic.partitions) {
      if (partition.error_code != kafka::ErrorCode::NONE) error = partition.error_code;
      if (partition.committed_offset < 0) continue;
      out[{topic.name, partition.partition_index}] = {Offset(partition.committed_offset),
                                                      partition.metadata.value_or("")};
    }
  }
  if (error != kafka::ErrorCode::NONE)
    co_return MakeErrorText(Reason::SOURCE_FAILED, DescribeSourceError(error));
  co_return out;
}

// Absent if the group reads only other topics.
AsyncOr<std::optional<GroupOffsets>> FetchShareOffsets(SourceClient& source,
                                                       const std::string& broker,
                                                       const std::string& group,
                                                       const std::set<std::string>& topics) {
  kafka::wire::DescribeShareGroupOffsetsRequest request;
  request.groups.emplace_back().group_id = group;
  request.groups.back().topics.reset();
  VARVE_CO_ASSIGN_OR_RETURN(const auto response, co_await source.Ask(broker, request, 0, 1));
  if (response.groups.size() != 1)
    co_return MakeError(Reason::SOURCE_FAILED, "the source does not describe it");
  GroupOffsets out;
  kafka::ErrorCode error = response.groups[0].error_code;
  bool concerned = response.groups[0].topics.empty();
  for (const auto& topic : response.groups[0].topics) {
    if (!topics.contains(topic.topic_name)) continue;
    concerned = true;
    for (const auto& partition : topic.partitions) {
      if (partition.error_code != kafka::ErrorCode::NONE) error = partition.error_code;
      if (partition.start_offset < 0) continue;
      out[{topic.topic_name, partition.partition_index}].offset = Offset(partition.start_offset);
    }
  }
  if (error != kafka::ErrorCode::NONE)
    co_return MakeErrorText(Reason::SOURCE_FAILED, DescribeSourceError(error));
  co_return concerned ? std::optional(std::move(out)) : std::nullopt;
}

// Leaves out the settings that do not exist here, which are those of streams groups.
AsyncOr<GroupOverrides> FetchGroupSettings(SourceClient& source, const std::string& broker,
                                           const std::string& group) {
  constexpr int8_t kGroupResource = 32;
  kafka::wire::DescribeConfigsRequest request;
  request.resources.push_back({kGroupResource, group, std::nullopt});
  VARVE_CO_ASSIGN_OR_RETURN(const auto response, co_await source.Ask(broker, request, 1, 4));
  if (response.results.size() != 1)
    co_return MakeError(Reason::SOURCE_FAILED, "the source does not describe its settings");
  if (const auto error = response.results[0].error_code; error != kafka::ErrorCode::NONE)
    co_return MakeError(Reason::SOURCE_FAILED, "DescribeConfigs: ", DescribeSourceError(error));
  GroupOverrides out;
  for (const auto& config : response.results[0].configs)
    if (config.config_source == kafka::kGroupConfigSource && config.value &&
        std::ranges::count(GroupSettingRows(), config.name, &GroupSettingRow::name) > 0)
      out[config.name] = config.value->substr(0, kMaxSourceSettingBytes);
  co_return out;
}

// A classic group may also call its protocol "share", so committed offsets are tried first.
AsyncOr<SourceGroup> FetchGroup(SourceClient& source, const std::string& broker,
                                const kafka::wire::ListGroupsResponse::ListedGroup& listed,
                                const std::set<std::string>& topics, bool require_stable) {
  const std::string& name = listed.group_id;
  SourceGroup out;
  VARVE_CO_ASSIGN_OR_RETURN(
      out.offsets, co_await FetchGroupOffsets(source, broker, name, topics, require_stable));
  out.share = out.offsets.empty() && listed.protocol_type == "share";
  if (!out.share) co_return out;
  VARVE_CO_ASSIGN_OR_RETURN(auto starts, co_await FetchShareOffsets(source, broker, name, topics));
  if (!starts) co_return out;
  out.offsets = *std::move(starts);
  VARVE_CO_ASSIGN_OR_RETURN(out.settings, co_await FetchGroupSettings(source, broker, name));
  co_return out;
}

AsyncOr<std::string> FetchGroupState(SourceClient& source, const std::string& broker,
                                     const std::string& group) {
  kafka::wire::DescribeGroupsRequest request;
  request.groups.push_back(group);
  VARVE_CO_ASSIGN_OR_RETURN(const auto response, co_await source.Ask(broker, request, 0, 5));
  if (response.groups.size() != 1)
    co_return MakeError(Reason::SOURCE_FAILED, "the source does not describe it");
  if (const auto error = response.groups[0].error_code; error != kafka::ErrorCode::NONE)
    co_return MakeErrorText(Reason::SOURCE_FAILED, DescribeSourceError(error));
  co_return response.groups[0].group_state;
}

AsyncOr<kafka::wire::ListGroupsResponse> ListGroupsOf(MirrorScope& scope, const std::string& broker,
                                                      MonoTime give_up) {
  const kafka::wire::ListGroupsRequest all;
  for (;;) {
    auto listed = co_await scope.source.Ask(broker, all, 0, 4);
    const bool passes =
        listed.ok() && (listed->error_code == kafka::ErrorCode::COORDINATOR_LOAD_IN_PROGRESS ||
                        listed->error_code == kafka::ErrorCode::COORDINATOR_NOT_AVAILABLE);
    if (!passes || scope.local.Now() >= give_up) co_return listed;
    co_await Sleep(scope.local.runtime(), 200 * kMillisecond);
  }
}

bool HasHadMembers(const GroupSummary& group) {
  return group.members > 0 || group.was_assigned || !group.classic.protocol_type.empty();
}

}  // namespace

Async<SourceGroups> ReadSourceGroups(MirrorScope& scope, const SourceMetadata& metadata,
                                     const std::set<std::string>& topics, bool require_stable,
                                     Problems* problems) {
  SourceGroups groups;
  size_t bytes = 0;
  const MonoTime give_up = scope.local.Now() + kCoordinatorPatience;
  for (const std::string& broker : metadata.brokers) {
    const auto listed = co_await ListGroupsOf(scope, broker, give_up);
    if (!listed.ok() || listed->error_code != kafka::ErrorCode::NONE) {
      problems->push_back(
          {kOffsetsNotCopied, StrCat("the groups of ", broker, " cannot be listed: ",
                                     listed.ok() ? DescribeSourceError(listed->error_code)
                                                 : std::string(MessageOf(listed.status())))});
      continue;
    }
    for (const auto& group : listed->groups) {
      if (!scope.groups.Matches(group.group_id)) continue;
      auto read = co_await FetchGroup(scope.source, broker, group, topics, require_stable);
      if (!read.ok())
        problems->push_back(
            OffsetProblem(group.group_id, StrCat("cannot be read: ", MessageOf(read.status()))));
      if (!read.ok() || (read->offsets.empty() && read->settings.empty())) continue;
      bytes += read->settings.size() * kMaxSourceSettingBytes;
      for (const auto& [name, offset] : read->offsets)
        bytes += kSourceOffsetOverhead + group.group_id.size() + name.first.size() +
                 offset.metadata.size();
      if (bytes > kMaxSourceOffsetBytes) {
        problems->push_back(
            {kOffsetsNotCopied, StrCat("the source's offsets take more than ",
                                       kMaxSourceOffsetBytes, " bytes; select fewer groups")});
        co_return groups;
      }
      std::string state = group.group_state;
      // ListGroups has the state only from version 4 on, and only a promotion needs it.
      if (state.empty() && require_stable) {
        const auto described = co_await FetchGroupState(scope.source, broker, group.group_id);
        state = described.value_or("");
        if (!described.ok())
          problems->push_back(OffsetProblem(
              group.group_id, StrCat("cannot be read: ", MessageOf(described.status()))));
      }
      read->has_members =
          !read->offsets.empty() && !state.empty() && state != "Empty" && state != "Dead";
      groups[group.group_id] = *std::move(read);
    }
  }
  co_return groups;
}

Job OffsetSender::Send(const SourceGroups& groups, const pb::Mirror& status, Problems* problems) {
  if (scope_.local.Now() >= forget_at_) {
    Forget();
    forget_at_ = scope_.local.Now() + kOffsetRefreshInterval;
  }
  std::map<PartitionName, Offset> ends;
  for (const pb::MirrorPartition& partition : status.partitions())
    if (partition.checked())
      ends[{partition.topic(), partition.partition()}] = Offset(partition.end_offset());
  for (const auto& entry : groups) {
    const std::string& group = entry.first;
    if (const absl::Status set = co_await SendSettings(group, entry.second); !set.ok()) {
      problems->push_back(OffsetProblem(group, StrCat("cannot be stored here: ", MessageOf(set))));
      continue;
    }
    GroupOffsets changed;
    for (const auto& [name, offset] : entry.second.offsets) {
      const auto end = ends.find(name);
      if (end == ends.end()) continue;
      const GroupOffset wanted{std::min(offset.offset, end->second), offset.metadata};
      const auto sent = sent_[group].find(name);
      if (sent == sent_[group].end() || sent->second != wanted) changed[name] = wanted;
    }
    if (changed.empty()) continue;
    for (const auto& [name, offset] : changed) sent_[group].erase(name);
    const absl::StatusOr<bool> used_here = co_await SendGroup(group, entry.second.share, changed);
    if (!used_here.ok()) {
      problems->push_back(
          OffsetProblem(group, StrCat("cannot be stored here: ", MessageOf(used_here.status()))));
    } else if (*used_here) {
      problems->push_back(
          OffsetProblem(group,
                        "has had members here, and keeps offsets that differ from "
                        "the source's; delete it here to take the source's, or there to keep these",
                        false));
    } else {
      sent_[group].merge(changed);
    }
  }
  co_return Finished();
}

Async<absl::Status> OffsetSender::SendSettings(const std::string& group,
                                               const SourceGroup& source) {
  if (!source.share) co_return absl::OkStatus();
  LocalCluster& local = scope_.local;
  // An older broker would take the start offsets for committed offsets.
  if (local.catalogue().feature_level() < kFeatureLevel9)
    co_return MakeError(Reason::UNSUPPORTED_FEATURE, "share groups need feature level 9");
  if (const auto sent = sent_settings_.find(group);
      sent != sent_settings_.end() && sent->second == source.settings)
    co_return absl::OkStatus();
  GroupSettingsRequest request{group};
  request.change.values.insert(source.settings.begin(), source.settings.end());
  request.change.replaces_all = true;
  const auto altered = co_await local.Ask(local.services().groups.share(),
                                          &ShareGroupService::AlterSettings, request);
  if (altered.ok()) sent_settings_[group] = source.settings;
  co_return altered.status();
}

AsyncOr<bool> OffsetSender::SendGroup(const std::string& group, bool share,
                                      const GroupOffsets& offsets) {
  LocalCluster& local = scope_.local;
  if (local.catalogue().Find(kGroupsTopic) == nullptr) {
    const EnsureTopicRequest ensure{std::string(kGroupsTopic)};
    const auto ensured =
        co_await local.Ask(local.services().broker, &BrokerService::EnsureTopic, ensure);
    VARVE_CO_RETURN_IF_ERROR(ensured.status());
  }
  const GroupId coordinator = kFirstGroupsPartition + PartitionForKey(group, kGroupsPartitions);
  bool used_here = false;
  for (auto at = offsets.begin(); at != offsets.end();) {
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
    VARVE_CO_ASSIGN_OR_RETURN(const std::string reply,
                              co_await local.CallLeader(coordinator, call));
    stored::MirrorAnswer answer;
    answer.ParseFromString(reply);
    used_here = used_here || answer.used_here();
  }
  co_return used_here;
}

// The source's leader epoch is dropped: here it would look like a term, and so like a divergence.
AsyncOr<stored::MirrorAnswer> OffsetReceiver::Commit(const stored::MirrorCall& call) {
  GroupService& groups = local_.services().groups;
  const DescribeGroupRequest describe{.group = call.group(), .members_only = true};
  const auto group = co_await local_.Ask(groups, &GroupService::DescribeGroup, describe);
  if (!group.ok() && ReasonOf(group.status()) != Reason::UNKNOWN_GROUP) co_return group.status();
  const bool used = group.ok() && HasHadMembers(group->summary);
  std::map<PartitionName, Offset> own;
  if (used) {
    VARVE_CO_ASSIGN_OR_RETURN(own, co_await OwnOffsets(call));
  }
  const std::pair<uint64_t, int64_t> sent(call.controller_term(), call.sent_ns());
  if (sent < newest_[call.mirror()])
    co_return MakeError(Reason::CANCELLED, "later offsets have overtaken these");
  newest_[call.mirror()] = sent;
  stored::MirrorAnswer answer;
  KafkaCommitRequest commit{.group = call.group()};
  for (const stored::MirrorCall::GroupOffset& one : call.offsets()) {
    const TopicRef topic = local_.catalogue().Find(one.topic());
    if (topic != nullptr && !topic->mirrored) continue;
    const auto at = own.find({one.topic(), one.partition()});
    const Offset current = at == own.end() ? Offset{-1} : at->second;
    // Setting a start offset again would discard the acknowledgements after it.
    if (call.share() && current == Offset(one.offset())) continue;
    if (!used || (group->summary.members == 0 && current <= Offset(one.offset()))) {
      commit.offsets.push_back(
          {one.topic(), {}, PartitionId(one.partition()), Offset(one.offset()), one.metadata()});
    } else if (current != Offset(one.offset())) {
      answer.set_used_here(true);
    }
  }
  if (commit.offsets.empty()) co_return answer;
  VARVE_CO_RETURN_IF_ERROR(co_await Store(commit, call.share()));
  co_return answer;
}

AsyncOr<std::map<PartitionName, Offset>> OffsetReceiver::OwnOffsets(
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
  std::map<PartitionName, Offset> own;
  for (const FetchedOffset& one : fetched.offsets)
    if (one.committed) own[{one.topic, one.partition.value()}] = one.committed->offset;
  co_return own;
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
