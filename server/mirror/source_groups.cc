#include "server/mirror/source_groups.h"

#include <algorithm>
#include <utility>

#include "common/base/text.h"
#include "server/cluster/catalogue.h"
#include "server/groups/group_settings.h"
#include "server/kafka_protocol/config_source.h"
#include "server/kafka_protocol/wire/describe_configs.h"
#include "server/kafka_protocol/wire/describe_groups.h"
#include "server/kafka_protocol/wire/describe_share_group_offsets.h"
#include "server/kafka_protocol/wire/list_groups.h"
#include "server/kafka_protocol/wire/offset_fetch.h"

namespace varve::server::mirror {
namespace {

// How long one listing of all groups waits for coordinators that are loading or moving.
constexpr Nanos kCoordinatorPatience = 3 * kSecond;
// The controller holds all copied offsets in memory.
constexpr size_t kMaxSourceOffsetBytes = 32 * limits::kMiB;
// A value that is cut to this length is too long for any setting.
constexpr size_t kMaxSourceSettingBytes = 256;

// One reading of the source's groups.
struct GroupReading {
  MirrorScope& scope;
  const SourceMetadata& metadata;
  const std::set<std::string>& topics;
  bool require_stable;
  Problems* problems;
  // Read before the first share group, so that no lag was computed from a lower end.
  std::optional<SourceOffsets> ends = {};
};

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

Async<SourceOffsets> ReadTopicEnds(const GroupReading& reading) {
  std::vector<SourceRoute> routes;
  for (const auto& [name, topic] : reading.metadata.topics)
    if (reading.topics.contains(name))
      routes.insert(routes.end(), topic.partitions.begin(), topic.partitions.end());
  return reading.scope.source.ListOffsets(std::move(routes), SourceClient::Bound::kHighWatermark);
}

// Kafka stores a start offset late, and tells only how many later records are unfinished, not
// which. So the start moves only if none is.
AsyncOr<GroupOffsets> ShareStartsOf(GroupReading& reading, const ListedGroup& group,
                                    bool* concerned) {
  if (!reading.ends) reading.ends = co_await ReadTopicEnds(reading);
  kafka::wire::DescribeShareGroupOffsetsRequest request;
  request.groups.emplace_back().group_id = group.name;
  request.groups.back().topics.reset();
  VARVE_CO_ASSIGN_OR_RETURN(const auto response,
                            co_await reading.scope.source.Ask(group.broker, request, 0, 1));
  if (response.groups.size() != 1)
    co_return MakeError(Reason::SOURCE_FAILED, "the source does not describe it");
  GroupOffsets out;
  kafka::ErrorCode error = response.groups[0].error_code;
  *concerned = response.groups[0].topics.empty();
  for (const auto& topic : response.groups[0].topics) {
    if (!reading.topics.contains(topic.topic_name)) continue;
    *concerned = true;
    int64_t repeated = 0;
    bool known = true;
    for (const auto& one : topic.partitions) {
      if (one.error_code != kafka::ErrorCode::NONE) error = one.error_code;
      if (one.start_offset < 0) continue;
      const PartitionName name(topic.topic_name, one.partition_index);
      const auto end = reading.ends->offsets.find(name);
      if (end == reading.ends->offsets.end())
        co_return MakeError(Reason::SOURCE_FAILED, "the end of ", name.first, " is not known");
      const int64_t later =
          std::max<int64_t>(end->second.value(), one.start_offset) - one.start_offset;
      out[name].offset = Offset(one.start_offset + (one.lag == 0 ? later : 0));
      if (one.lag != 0) repeated = AddCounts(repeated, later - std::max<int64_t>(one.lag, 0));
      known = known && (one.lag >= 0 || later == 0);
    }
    if (repeated > 0)
      reading.problems->push_back(ShareAdvice(
          group.name,
          StrCat("would get ", known ? "" : "up to ", repeated, " finished records again, because ",
                 "the source does not say which they are; let it finish the rest there"),
          topic.topic_name));
  }
  if (error != kafka::ErrorCode::NONE)
    co_return MakeErrorText(Reason::SOURCE_FAILED, DescribeSourceError(error));
  co_return out;
}

// Leaves out the settings that do not exist here, which are those of streams groups, and what the
// source's brokers set for consumer groups.
Async<absl::Status> FetchShareSettings(GroupReading& reading, const ListedGroup& group,
                                       SourceGroup* out) {
  constexpr int8_t kGroupResource = 32;
  kafka::wire::DescribeConfigsRequest request;
  request.resources.push_back({kGroupResource, group.name, std::nullopt});
  VARVE_CO_ASSIGN_OR_RETURN(const auto response,
                            co_await reading.scope.source.Ask(group.broker, request, 1, 4));
  if (response.results.size() != 1)
    co_return MakeError(Reason::SOURCE_FAILED, "the source does not describe its settings");
  if (const auto error = response.results[0].error_code; error != kafka::ErrorCode::NONE)
    co_return MakeError(Reason::SOURCE_FAILED, "DescribeConfigs: ", DescribeSourceError(error));
  const auto rows = GroupSettingRows();
  for (const auto& config : response.results[0].configs) {
    const auto row = std::ranges::find(rows, config.name, &GroupSettingRow::name);
    if (row == rows.end()) continue;
    std::optional<std::string>& value = out->settings[config.name];
    if (config.value &&
        (config.config_source == kafka::kGroupConfigSource ||
         (*config.value != row->default_value && !config.name.starts_with("consumer."))))
      value = config.value->substr(0, kMaxSourceSettingBytes);
    if (config.name == kDeadLetterTopic && !value.value_or("").empty() &&
        !reading.scope.Selects(*value) && reading.scope.local.catalogue().Find(*value) == nullptr)
      reading.problems->push_back(
          ShareAdvice(group.name, StrCat("needs the dead-letter topic ", QuoteText(*value),
                                         ", which the mirror does not select; create it here")));
  }
  if (!out->settings.contains("share.delivery.count.limit"))
    reading.problems->push_back(
        ShareAdvice(group.name,
                    "may have another share.delivery.count.limit and "
                    "share.partition.max.record.locks at the source, which does not show them"));
  co_return absl::OkStatus();
}

// A classic group may also call its protocol "share", so committed offsets are tried first.
AsyncOr<SourceGroup> FetchGroup(GroupReading& reading, const ListedGroup& group) {
  SourceGroup out;
  VARVE_CO_ASSIGN_OR_RETURN(
      out.offsets, co_await FetchGroupOffsets(reading.scope.source, group.broker, group.name,
                                              reading.topics, reading.require_stable));
  out.share = out.offsets.empty() && group.protocol_type == "share";
  if (!out.share) co_return out;
  bool concerned = false;
  VARVE_CO_ASSIGN_OR_RETURN(out.offsets, co_await ShareStartsOf(reading, group, &concerned));
  if (concerned) VARVE_CO_RETURN_IF_ERROR(co_await FetchShareSettings(reading, group, &out));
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

}  // namespace

Problem OffsetProblem(const std::string& group, std::string_view what, bool blocking) {
  return {kOffsetsNotCopied, StrCat("group ", QuoteText(group), " ", what), {}, blocking};
}

Problem ShareAdvice(const std::string& group, std::string_view what, std::string topic) {
  return Warning(kShareGroupDiffers, StrCat("share group ", QuoteText(group), " ", what),
                 std::move(topic));
}

Async<ListedGroups> ListSourceGroups(MirrorScope& scope, const SourceMetadata& metadata,
                                     Problems* problems) {
  ListedGroups groups;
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
    for (const auto& group : listed->groups)
      if (scope.groups.Matches(group.group_id))
        groups.push_back({group.group_id, broker, group.protocol_type, group.group_state});
  }
  co_return groups;
}

Async<SourceGroups> ReadSourceGroups(MirrorScope& scope, const SourceMetadata& metadata,
                                     const std::set<std::string>& topics, bool require_stable,
                                     Problems* problems) {
  SourceGroups groups;
  size_t bytes = 0;
  GroupReading reading{scope, metadata, topics, require_stable, problems};
  const ListedGroups listed = co_await ListSourceGroups(scope, metadata, problems);
  for (const ListedGroup& group : listed) {
    auto read = co_await FetchGroup(reading, group);
    if (!read.ok())
      problems->push_back(
          OffsetProblem(group.name, StrCat("cannot be read: ", MessageOf(read.status()))));
    if (!read.ok() || (read->offsets.empty() && read->settings.empty())) continue;
    bytes += read->settings.size() * kMaxSourceSettingBytes;
    for (const auto& [name, offset] : read->offsets)
      bytes +=
          kSourceOffsetOverhead + group.name.size() + name.first.size() + offset.metadata.size();
    if (bytes > kMaxSourceOffsetBytes) {
      problems->push_back(
          {kOffsetsNotCopied, StrCat("the source's offsets take more than ", kMaxSourceOffsetBytes,
                                     " bytes; select fewer groups")});
      co_return groups;
    }
    std::string state = group.state;
    // ListGroups has the state only from version 4 on, and only a promotion needs it.
    if (state.empty() && require_stable) {
      const auto described = co_await FetchGroupState(scope.source, group.broker, group.name);
      state = described.value_or("");
      if (!described.ok())
        problems->push_back(
            OffsetProblem(group.name, StrCat("cannot be read: ", MessageOf(described.status()))));
    }
    read->has_members =
        !read->offsets.empty() && !state.empty() && state != "Empty" && state != "Dead";
    groups[group.name] = *std::move(read);
  }
  co_return groups;
}

}  // namespace varve::server::mirror
