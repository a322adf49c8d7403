// Admin: one consumer group, asked of its coordinator.
#include <utility>

#include "client/consumer/subscribe_link.h"
#include "client/core/admin_call.h"
#include "client/core/blocking.h"
#include "client/core/status_mapping.h"
#include "client_wire/group.pb.h"
#include "varve/admin.h"

namespace varve {
inline namespace v0 {
namespace {

using client::Ask;
using client::Await;
using client::CallKind;
namespace wire = client::wire;

std::string AssignorName(wire::Assignor assignor) {
  switch (assignor) {
    case wire::ASSIGNOR_UNIFORM:
      return "uniform";
    case wire::ASSIGNOR_RANGE:
      return "range";
    default:
      return "sticky";
  }
}

template <class Topics>
std::vector<TopicPartition> Flatten(const Topics& topics) {
  std::vector<TopicPartition> out;
  for (const wire::TopicPartitions& topic : topics)
    for (const uint32_t partition : topic.partitions()) out.push_back({topic.topic(), partition});
  return out;
}

GroupMember FromWire(const wire::GroupMember& from) {
  GroupMember to;
  to.member = from.member();
  to.client_id = from.client_id();
  to.instance_id = from.instance_id();
  to.client_host = from.client_host();
  to.epoch = from.epoch();
  to.joined_ms = from.joined_ms();
  to.silent_ms = from.silent_ms();
  to.topics.assign(from.subscription().topics().begin(), from.subscription().topics().end());
  to.pattern = from.subscription().pattern();
  to.is_loop = from.subscription().has_loop();
  to.assigned = Flatten(from.assigned());
  to.giving_up = Flatten(from.giving_up());
  to.awaited = Flatten(from.awaited());
  return to;
}

GroupPartition FromWire(const wire::GroupPartition& from) {
  GroupPartition to;
  to.partition = {from.committed().topic(), from.committed().partition()};
  to.committed = from.committed().offset();
  to.committed_ms = from.committed().committed_ms();
  to.metadata = from.committed().metadata();
  to.member = from.member();
  if (from.has_lag_records()) to.lag_records = from.lag_records();
  if (from.has_lag_ms()) to.lag_ms = from.lag_ms();
  if (from.has_pending()) to.pending = {from.pending().offset(), from.pending().transactional_id()};
  return to;
}

GroupDescription DescriptionOf(const wire::DescribeGroupReply& reply) {
  GroupDescription out;
  out.summary = {reply.group().group(), static_cast<GroupState>(reply.group().state()),
                 reply.group().members(), reply.group().type()};
  out.id = reply.group_id();
  out.epoch = reply.epoch();
  out.assignor = out.summary.type == "classic" ? reply.protocol() : AssignorName(reply.assignor());
  if (out.summary.type == "share") out.assignor = "simple";
  out.protocol_type = reply.protocol_type();
  out.dead_letters = reply.dead_letters();
  out.dead_letter_topics.assign(reply.dead_letter_topics().begin(),
                                reply.dead_letter_topics().end());
  out.last_member_was_loop = reply.last_member_was_loop();
  for (const wire::GroupMember& member : reply.members()) out.members.push_back(FromWire(member));
  for (const wire::GroupPartition& partition : reply.partitions())
    out.partitions.push_back(FromWire(partition));
  return out;
}

template <class Reply>
std::vector<GroupSetting> GroupSettingsIn(const Reply& reply) {
  std::vector<GroupSetting> out;
  out.reserve(static_cast<size_t>(reply.settings_size()));
  for (const wire::GroupSetting& setting : reply.settings())
    out.push_back({setting.name(), setting.value(), setting.is_default()});
  return out;
}

void RequestOffsetReset(client::ClientCore& core, std::string_view group,
                        const std::vector<OffsetReset>& resets, bool dry_run, bool create,
                        Admin::Callback<std::vector<OffsetResetResult>> done) {
  wire::ResetOffsetsRequest request;
  request.set_group(std::string(group));
  request.set_dry_run(dry_run);
  request.set_create(create);
  for (const OffsetReset& reset : resets) {
    wire::OffsetReset* to = request.add_resets();
    to->set_topic(reset.topic);
    to->mutable_partitions()->Assign(reset.partitions.begin(), reset.partitions.end());
    if (reset.shift) {
      to->set_shift(*reset.shift);
    } else {
      client::ToWire(reset.to, to->mutable_position());
      client::RequireFeatureOf(reset.to, request);
    }
  }
  Ask<wire::ResetOffsetsReply>(core, CallKind::kWrite, "/varve.v1.GroupService/ResetOffsets",
                               std::move(request), std::move(done),
                               [](const wire::ResetOffsetsReply& reply) {
                                 std::vector<OffsetResetResult> out;
                                 for (const wire::OffsetResetResult& result : reply.results())
                                   out.push_back({{result.topic(), result.partition()},
                                                  result.former_offset(),
                                                  result.offset(),
                                                  client::FromWire(result.error())});
                                 return out;
                               });
}

}  // namespace

void Admin::DescribeGroupAsync(std::string_view group, Callback<GroupDescription> done) {
  wire::DescribeGroupRequest request;
  request.set_group(std::string(group));
  Ask<wire::DescribeGroupReply>(*core_, CallKind::kRead, "/varve.v1.GroupService/DescribeGroup",
                                std::move(request), std::move(done), DescriptionOf);
}

void Admin::DeleteGroupAsync(std::string_view group, StatusCallback done) {
  wire::DeleteGroupRequest request;
  request.set_group(std::string(group));
  Ask<wire::DeleteGroupReply>(*core_, CallKind::kWrite, "/varve.v1.GroupService/DeleteGroup",
                              std::move(request), std::move(done));
}

void Admin::ResetOffsetsAsync(std::string_view group, const std::vector<OffsetReset>& resets,
                              bool dry_run, Callback<std::vector<OffsetResetResult>> done) {
  RequestOffsetReset(*core_, group, resets, dry_run, /*create=*/false, std::move(done));
}

void Admin::CreateOrResetOffsetsAsync(std::string_view group,
                                      const std::vector<OffsetReset>& resets, bool dry_run,
                                      Callback<std::vector<OffsetResetResult>> done) {
  RequestOffsetReset(*core_, group, resets, dry_run, /*create=*/true, std::move(done));
}

void Admin::DeleteGroupOffsetsAsync(std::string_view group, std::string_view topic, bool dry_run,
                                    Callback<uint32_t> done) {
  wire::DeleteGroupOffsetsRequest request;
  request.set_group(std::string(group));
  request.set_topic(std::string(topic));
  request.set_dry_run(dry_run);
  Ask<wire::DeleteGroupOffsetsReply>(
      *core_, dry_run ? CallKind::kRead : CallKind::kWrite,
      "/varve.v1.GroupService/DeleteGroupOffsets", std::move(request), std::move(done),
      [](const wire::DeleteGroupOffsetsReply& reply) { return reply.partitions(); });
}

void Admin::GetGroupConfigAsync(std::string_view group, Callback<std::vector<GroupSetting>> done) {
  wire::GetGroupConfigRequest request;
  request.set_group(std::string(group));
  Ask<wire::GetGroupConfigReply>(*core_, CallKind::kRead, "/varve.v1.GroupService/GetGroupConfig",
                                 std::move(request), std::move(done),
                                 GroupSettingsIn<wire::GetGroupConfigReply>);
}

void Admin::AlterGroupConfigAsync(std::string_view group, const std::vector<GroupSetting>& set,
                                  const std::vector<std::string>& unset, bool validate_only,
                                  Callback<std::vector<GroupSetting>> done) {
  wire::AlterGroupConfigRequest request;
  request.set_group(std::string(group));
  request.set_validate_only(validate_only);
  client::SettingsToWire(set, request.mutable_set());
  for (const std::string& name : unset) request.add_unset(name);
  Ask<wire::AlterGroupConfigReply>(*core_, validate_only ? CallKind::kRead : CallKind::kWrite,
                                   "/varve.v1.GroupService/AlterGroupConfig", std::move(request),
                                   std::move(done), GroupSettingsIn<wire::AlterGroupConfigReply>);
}

// --- The same, waiting

Result<GroupDescription> Admin::DescribeGroup(std::string_view group) {
  return Await(*core_, *this, &Admin::DescribeGroupAsync, group);
}
Status Admin::DeleteGroup(std::string_view group) {
  return Await(*core_, *this, &Admin::DeleteGroupAsync, group);
}
Result<std::vector<OffsetResetResult>> Admin::ResetOffsets(std::string_view group,
                                                           const std::vector<OffsetReset>& resets,
                                                           bool dry_run) {
  return Await(*core_, *this, &Admin::ResetOffsetsAsync, group, resets, dry_run);
}
Result<std::vector<OffsetResetResult>> Admin::CreateOrResetOffsets(
    std::string_view group, const std::vector<OffsetReset>& resets, bool dry_run) {
  return Await(*core_, *this, &Admin::CreateOrResetOffsetsAsync, group, resets, dry_run);
}
Result<uint32_t> Admin::DeleteGroupOffsets(std::string_view group, std::string_view topic,
                                           bool dry_run) {
  return Await(*core_, *this, &Admin::DeleteGroupOffsetsAsync, group, topic, dry_run);
}
Result<std::vector<GroupSetting>> Admin::GetGroupConfig(std::string_view group) {
  return Await(*core_, *this, &Admin::GetGroupConfigAsync, group);
}
Result<std::vector<GroupSetting>> Admin::AlterGroupConfig(std::string_view group,
                                                          const std::vector<GroupSetting>& set,
                                                          const std::vector<std::string>& unset,
                                                          bool validate_only) {
  return Await(*core_, *this, &Admin::AlterGroupConfigAsync, group, set, unset, validate_only);
}

}  // namespace v0
}  // namespace varve
