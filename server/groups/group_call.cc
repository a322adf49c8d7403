#include "server/groups/group_call.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "server/groups/group_state.h"
#include "server/groups/share_values.h"
#include "server/groups/share_windows.h"

namespace varve::server {
namespace {

GroupCall::Window* AddWindow(const TopicPartition& partition, uint64_t epoch, GroupCall* call) {
  GroupCall::Window* window = call->add_windows();
  window->set_topic_id(partition.topic.bytes.data(), partition.topic.bytes.size());
  window->set_partition(partition.partition.value());
  window->set_epoch(epoch);
  return window;
}

absl::StatusOr<WriteShareStateRequest::Item> ReadCallWindow(const GroupCall::Window& in) {
  WriteShareStateRequest::Item out{{{}, PartitionId(in.partition())}, in.epoch(), in.sequence()};
  if (in.has_progress()) out.progress = ReadShareProgress(in.progress());
  if (!out.partition.topic.Read(in.topic_id()) ||
      (in.has_progress() && (!out.progress || out.progress->start < Offset(0))))
    return MakeError(Reason::INVALID_REQUEST, "a share window requires a topic id, a start offset ",
                     "and at most ", kMaxShareRanges, " ascending ranges");
  return out;
}

GroupAnswer::Window* AddResult(const absl::Status& status, GroupAnswer* answer) {
  GroupAnswer::Window* window = answer->add_windows();
  window->set_reason(static_cast<uint32_t>(ReasonOf(status)));
  if (!status.ok())
    answer->mutable_messages()->insert({window->reason(), std::string(MessageOf(status))});
  return window;
}

absl::Status StatusOf(const GroupAnswer& answer, const GroupAnswer::Window& window) {
  if (window.reason() == 0) return absl::OkStatus();
  const auto text = answer.messages().find(window.reason());
  return MakeErrorText(InfoOf(static_cast<Reason>(window.reason())).reason,
                       text == answer.messages().end() ? "" : text->second);
}

absl::StatusOr<GroupAnswer> AnswerAboutWindows(GroupCore& core, const GroupTimes& times,
                                               const GroupCall& call) {
  if (static_cast<size_t>(call.windows_size()) > kMaxShareWindowsPerCall)
    return MakeError(Reason::INVALID_REQUEST, "a call has more than ", kMaxShareWindowsPerCall,
                     " share windows");
  std::vector<WriteShareStateRequest::Item> items;
  for (const GroupCall::Window& window : call.windows()) {
    VARVE_ASSIGN_OR_RETURN(items.emplace_back(), ReadCallWindow(window));
  }
  const bool reads = call.kind() == GroupCall::KIND_READ_WINDOWS;
  if (reads) core.Confirm();
  if (reads) VARVE_RETURN_IF_ERROR(ShareWindows::CheckGroup(call.group(), core.Find(call.group())));
  ShareWindows windows(core, call.group());
  GroupAnswer answer;
  for (WriteShareStateRequest::Item& item : items) {
    if (!reads) {
      AddResult(windows.Write(times.wall, std::move(item)), &answer);
      continue;
    }
    const auto window = windows.Read(item.partition, Term(item.state_epoch));
    GroupAnswer::Window* result = AddResult(window.status(), &answer);
    if (!window.ok()) continue;
    result->set_state_epoch((*window)->state_epoch);
    result->set_written_in((*window)->written_in.value());
    WriteShareProgress((*window)->progress, result->mutable_progress());
  }
  const ShareDeliverySettings& settings = core.SettingsOf(call.group()).delivery;
  answer.set_lock_duration_ms(static_cast<uint32_t>(settings.lock_duration / kMillisecond));
  answer.set_delivery_count_limit(settings.delivery_count_limit);
  answer.set_max_record_locks(settings.max_record_locks);
  answer.set_read_committed(settings.read_committed);
  answer.set_renew_enabled(settings.renew_enabled);
  answer.set_dead_letter_topic(settings.dead_letter_topic);
  answer.set_dead_letter_copies(settings.dead_letter_copies);
  return answer;
}

void AddTopicsOf(const Group* group, GroupAnswer* answer) {
  if (group == nullptr) return;
  for (const auto& [at, window] : group->windows)
    if (at.partition == PartitionId(0))
      answer->add_topic_ids(at.topic.bytes.data(), at.topic.bytes.size());
}

absl::StatusOr<GroupAnswer> AnswerAboutSettings(GroupCore& core, const GroupCall& call) {
  core.Confirm();
  GroupSettings settings = core.SettingsOf(call.group());
  if (call.kind() == GroupCall::KIND_ALTER_SETTINGS) {
    GroupSettingsChange change{{}, call.replaces_all()};
    for (const auto& setting : call.settings())
      change.values[setting.name()] =
          setting.has_value() ? std::optional(setting.value()) : std::nullopt;
    VARVE_ASSIGN_OR_RETURN(settings, ChangedGroupSettings(settings.overrides, change));
    VARVE_RETURN_IF_ERROR(core.SetSettings(call.group(), settings, call.validate_only()));
  }
  GroupAnswer answer;
  for (const auto& [name, value] : settings.overrides) {
    auto* setting = answer.add_settings();
    setting->set_name(name);
    setting->set_value(value);
  }
  if (call.validate_only() && settings.delivery.dead_letter_copies)
    AddTopicsOf(core.Find(call.group()), &answer);
  return answer;
}

absl::StatusOr<ShareDeliverySettings> DeliverySettingsOf(const GroupAnswer& answer,
                                                         size_t windows) {
  if (static_cast<size_t>(answer.windows_size()) != windows)
    return MakeError(Reason::INTERNAL, "the group's coordinator answered for ",
                     answer.windows_size(), " of ", windows, " share windows");
  return ShareDeliverySettings{answer.lock_duration_ms() * kMillisecond,
                               answer.delivery_count_limit(),
                               answer.max_record_locks(),
                               answer.read_committed(),
                               answer.renew_enabled(),
                               answer.dead_letter_topic(),
                               answer.dead_letter_copies()};
}

}  // namespace

GroupCall GroupCallOf(const ReadShareStateRequest& request) {
  GroupCall call;
  call.set_kind(GroupCall::KIND_READ_WINDOWS);
  call.set_group(request.group);
  for (const auto& item : request.windows)
    AddWindow(item.partition, item.leader_epoch.value(), &call);
  return call;
}

GroupCall GroupCallOf(const WriteShareStateRequest& request) {
  GroupCall call;
  call.set_kind(GroupCall::KIND_WRITE_WINDOWS);
  call.set_group(request.group);
  for (const auto& item : request.windows) {
    GroupCall::Window* window = AddWindow(item.partition, item.state_epoch, &call);
    window->set_sequence(item.sequence);
    if (item.progress) WriteShareProgress(*item.progress, window->mutable_progress());
  }
  return call;
}

GroupCall GroupCallOf(const std::string& group, const GroupSettingsChange& change,
                      bool validate_only) {
  GroupCall call;
  call.set_kind(GroupCall::KIND_ALTER_SETTINGS);
  call.set_group(group);
  call.set_replaces_all(change.replaces_all);
  call.set_validate_only(validate_only);
  for (const auto& [name, value] : change.values) {
    auto* setting = call.add_settings();
    setting->set_name(name);
    if (value) setting->set_value(*value);
  }
  return call;
}

absl::StatusOr<GroupAnswer> AnswerGroupCall(GroupCore& core, const GroupTimes& times,
                                            const GroupCall& call) {
  switch (call.kind()) {
    case GroupCall::KIND_READ_WINDOWS:
    case GroupCall::KIND_WRITE_WINDOWS:
      return AnswerAboutWindows(core, times, call);
    case GroupCall::KIND_GET_SETTINGS:
    case GroupCall::KIND_ALTER_SETTINGS:
      return AnswerAboutSettings(core, call);
    case GroupCall::KIND_LIST_CONFIGURED_GROUPS: {
      GroupAnswer answer;
      for (const auto& [name, settings] : core.settings()) answer.add_groups(name);
      return answer;
    }
    default:
      return MakeError(Reason::UNSUPPORTED_FEATURE, "this broker does not know group call ",
                       static_cast<int>(call.kind()));
  }
}

absl::StatusOr<ReadShareStateReply> ReadReplyOf(const GroupAnswer& answer, size_t windows) {
  ReadShareStateReply reply;
  VARVE_ASSIGN_OR_RETURN(reply.settings, DeliverySettingsOf(answer, windows));
  for (const GroupAnswer::Window& window : answer.windows()) {
    std::optional<ShareProgress> progress = ReadShareProgress(window.progress());
    if (!progress) return MakeError(Reason::INTERNAL, "the coordinator sent an invalid window");
    reply.results.push_back({StatusOf(answer, window), window.state_epoch(), *std::move(progress),
                             Term(window.written_in())});
  }
  return reply;
}

absl::StatusOr<WriteShareStateReply> WriteReplyOf(const GroupAnswer& answer, size_t windows) {
  WriteShareStateReply reply;
  VARVE_ASSIGN_OR_RETURN(reply.settings, DeliverySettingsOf(answer, windows));
  for (const GroupAnswer::Window& window : answer.windows())
    reply.results.push_back(StatusOf(answer, window));
  return reply;
}

GroupOverrides OverridesOf(const GroupAnswer& answer) {
  GroupOverrides overrides;
  for (const auto& setting : answer.settings()) overrides[setting.name()] = setting.value();
  return overrides;
}

}  // namespace varve::server
