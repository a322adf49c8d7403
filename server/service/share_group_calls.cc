#include "server/service/share_group_calls.h"

#include <algorithm>
#include <set>
#include <utility>
#include <vector>

#include "common/base/error.h"
#include "common/base/text.h"
#include "server/api/controller_call.h"
#include "server/api/request_scope.h"
#include "server/api/rpc_table.h"
#include "server/cluster/catalogue.h"
#include "server/cluster/clock_watch.h"
#include "server/groups/group_call.h"
#include "server/groups/group_state.h"
#include "server/groups/share_protocol.h"
#include "server/groups/share_windows.h"
#include "server/service/group_reset_events.h"
#include "server/service/local_group_service.h"

namespace varve::server {

static_assert(kShareStartSkewMs >= 2 * ClockWatch::kMostOffMs);

// What admission needs to know of a request.
struct ShareGroupCall {
  Rpc rpc;
  std::optional<std::string> group;
  size_t bytes = 0;         // of memory that the request holds
  absl::Status valid = {};  // if not OK, the request is refused with it
  std::set<std::string> topics = {};
  const Rights* rights = nullptr;  // null: those of `rpc`
  std::string details = {};        // for the audit log
  bool validate_only = false;
  std::vector<std::string> required_features = {};
};

static std::string ChangeDetails(const ShareGroupCall& call) { return call.details; }

static RequestScope ScopeOf(const ShareGroupCall& call) {
  RequestScope scope;
  if (!call.valid.ok()) return scope;
  if (call.group) scope.AddGroup(*call.group);
  for (const std::string& topic : call.topics)
    if (CheckTopicName(topic).ok()) scope.AddTopic(topic);  // No topic has any other name.
  scope.bytes = call.bytes;
  scope.rights = call.rights;
  return scope;
}

namespace {

constexpr Nanos kStartLookUpTimeout = 2 * kSecond;
constexpr Nanos kSettingsRetryPause = 100 * kMillisecond;
constexpr size_t kShareHeartbeatBytes = 512;
constexpr size_t kMaxAuditedBytes = 2 * limits::kKiB;

GroupCall ToCoordinator(GroupCall call) {
  call.set_coordinator(PartitionForKey(call.group(), kGroupsPartitions));
  return call;
}

absl::Status CheckShareText(std::string_view text) {
  return IsUtf8(text) ? absl::OkStatus()
                      : MakeError(Reason::INVALID_REQUEST, "a name in the request is not UTF-8");
}

LookUpItem StartQueryOf(GroupId log, const ShareOffsetReset& reset, const UnstartedWindow& window,
                        WallTime now) {
  if (reset.kind == ShareOffsetReset::Kind::kEarliest) return {log, StartPosition{}};
  if (reset.kind == ShareOffsetReset::Kind::kByDuration)
    return {log, TimestampPosition{WallTime(std::max<int64_t>(0, now.value() - reset.age_ms))}};
  if (window.since != WallTime{}) return {log, TimePosition{window.since}};
  return {log, EndPosition{}};
}

// Kafka reports a name that no topic can have as an unknown topic.
ShareOffsetsReply::Result FindShareTopic(const Catalogue& catalogue, const std::string& name,
                                         PartitionId partition = {}) {
  const TopicRef topic = IsInternalTopic(name) ? nullptr : catalogue.Find(name);
  if (!topic) return {{}, MakeError(Reason::UNKNOWN_TOPIC, "the topic does not exist")};
  return {topic->id, CheckPartition(*topic, partition)};
}

absl::Status CheckDeadLetterRights(const LocalGroupServiceParts& parts,
                                   const RequestContext& context, const GroupAnswer& trial) {
  const std::string name = OverridesOf(trial)[std::string(kDeadLetterTopic)];
  if (name.empty()) return absl::OkStatus();
  for (const std::string& bytes : trial.topic_ids()) {
    TopicId id;
    std::copy_n(bytes.begin(), std::min(bytes.size(), id.bytes.size()), id.bytes.begin());
    if (const TopicRef topic = parts.catalogue.FindById(id))
      VARVE_RETURN_IF_ERROR(
          parts.gate.Authorize(context, Operation::kRead, {Resource::Kind::kTopic, topic->name}));
  }
  return parts.gate.Authorize(context, Operation::kWrite, {Resource::Kind::kTopic, name});
}

}  // namespace

template <class T>
PendingRef<T> ShareGroupCalls::Admit(const RequestContext& context, ShareGroupCall call,
                                     Reply<T> reply) const {
  if (absl::Status named = call.group ? CheckKafkaGroupName(*call.group) : absl::OkStatus();
      !named.ok())
    call.valid = named;
  Executor& home = parts_.host.requests();
  // A mirror moves start offsets every few seconds, which would flood the audit log.
  const bool audits = context.identity.method != LoginMethod::kInternal;
  auto pending = Admission{parts_.gate, parts_.metrics, parts_.clock, home, audits}.Admit(
      context, call.rpc, call, std::move(reply));
  if (!pending || call.valid.ok()) return pending;
  pending->AnswerLater(call.valid);
  return nullptr;
}

// --- Members

void ShareGroupCalls::Heartbeat(RequestContext context, ConsumerHeartbeatRequest request,
                                Reply<ConsumerHeartbeatReply> reply) {
  request.client_id = context.client_id;
  const std::string rack = request.rack.value_or("");
  ShareGroupCall call{Rpc::kHeartbeat, request.group,
                      kShareHeartbeatBytes + request.client_id.size() + rack.size(),
                      CheckShareText(request.id.member)};
  call.valid.Update(CheckShareText(rack));
  if (request.topics) call.topics = *request.topics;
  for (const std::string& topic : call.topics) {
    call.bytes += topic.size();
    call.valid.Update(CheckShareText(topic));
  }
  const size_t bytes = call.bytes + (request.epoch == 0 ? kJoinWeightBytes : 0);
  auto admitted = Admit(context, std::move(call), std::move(reply));
  if (!admitted) return;
  const auto beat = std::make_shared<const ConsumerHeartbeatRequest>(std::move(request));
  route_.With(beat->group, std::move(admitted),
              [this, beat, bytes](GroupCoordinator& coordinator,
                                  PendingRef<ConsumerHeartbeatReply> pending) {
                const auto now = std::make_shared<WallTime>();
                coordinator.Ask<ShareHeartbeatOutcome>(
                    bytes,
                    [beat, now](GroupCore& core, const GroupTimes& times) {
                      *now = times.wall;
                      return HandleShareHeartbeat(core, times, *beat);
                    },
                    [this, beat, now, pending](absl::StatusOr<ShareHeartbeatOutcome> got) {
                      if (!got.ok()) return pending->Answer(got.status());
                      if (got->unstarted.empty()) return pending->Answer(std::move(got->reply));
                      StartWindows(*beat, *now, *std::move(got), pending);
                    });
              });
}

void ShareGroupCalls::StartWindows(ConsumerHeartbeatRequest request, WallTime now,
                                   ShareHeartbeatOutcome first,
                                   PendingRef<ConsumerHeartbeatReply> pending) const {
  std::vector<LookUpItem> items;
  std::vector<UnstartedWindow> windows;
  std::vector<Term> epochs;  // taken first, so that no later leader vouches for an earlier answer
  for (const UnstartedWindow& window : first.unstarted) {
    const TopicRef topic = parts_.catalogue.FindById(window.partition.topic);
    if (!topic || !CheckPartition(*topic, window.partition.partition).ok()) continue;
    const GroupId log = topic->partitions[window.partition.partition.value()].group;
    items.push_back(StartQueryOf(log, first.offset_reset, window, now));
    windows.push_back(window);
    epochs.push_back(parts_.links.LeaderEpochOf(log));
  }
  if (items.empty()) return pending->Answer(std::move(first.reply));
  request.epoch = first.reply.epoch;
  request.topics.reset();
  auto start = [request, now, windows = std::move(windows), epochs = std::move(epochs),
                before = std::move(first.reply)](
                   const std::vector<LookUpResult>& found, GroupCore& core,
                   const GroupTimes& times) -> absl::StatusOr<ConsumerHeartbeatReply> {
    ShareWindows stored(core, request.group);
    for (size_t i = 0; i < windows.size(); ++i)
      found[i].status.ok() && epochs[i] != Term{}
          ? stored.Start(times.wall, windows[i].partition, windows[i].state_epoch, found[i].offset,
                         epochs[i])
          : stored.PostponeStart(now, windows[i].partition, windows[i].state_epoch);
    VARVE_ASSIGN_OR_RETURN(ShareHeartbeatOutcome again, HandleShareHeartbeat(core, times, request));
    if (!again.reply.assignment) again.reply.assignment = before.assignment;
    return std::move(again.reply);
  };
  parts_.lookup.Find(items, kStartLookUpTimeout,
                     [this, group = std::move(request.group), start = std::move(start),
                      pending = std::move(pending)](std::vector<LookUpResult> found) mutable {
                       if (pending->answered()) return;
                       const size_t bytes = found.size() * kOffsetBytes;
                       route_.Ask(std::move(group), std::move(pending), bytes,
                                  [start = std::move(start), found = std::move(found)](
                                      GroupCore& core, const GroupTimes& times) {
                                    return start(found, core, times);
                                  });
                     });
}

// --- Offsets. The topics are looked up on the shard, where the catalogue knows all that the core
// does.

void ShareGroupCalls::AlterOffsets(RequestContext context, AlterShareOffsetsRequest request,
                                   Reply<ShareOffsetsReply> reply) {
  static constexpr Rights kRights = {.topic = Operation::kRead, .group = Operation::kRead};
  const size_t items = request.offsets.size();
  ShareGroupCall call{Rpc::kResetOffsets,
                      request.group,
                      items * kOffsetBytes,
                      items == 0 ? absl::OkStatus() : CheckItemCount(items),
                      {},
                      &kRights};
  for (const auto& item : request.offsets) {
    call.topics.insert(item.topic);
    if (call.details.size() < kMaxAuditedBytes && CheckTopicName(item.topic).ok())
      call.details += StrCat(", ", item.topic, "/", item.partition, " to ", item.start);
  }
  auto resets =
      ResetEvents::For(parts_.gate.events(), parts_.catalogue, context, request.group, &reply);
  auto pending = Admit(context, std::move(call), std::move(reply));
  if (!pending) return;
  std::string group = request.group;
  route_.Ask(
      std::move(group), std::move(pending), items * kOffsetBytes,
      [&catalogue = parts_.catalogue, &links = parts_.links, resets, request = std::move(request)](
          GroupCore& core, const GroupTimes& times) -> absl::StatusOr<ShareOffsetsReply> {
        ShareOffsetsReply out;
        std::vector<OffsetToCommit> offsets;
        for (const auto& item : request.offsets) {
          auto& result =
              out.results.emplace_back(FindShareTopic(catalogue, item.topic, item.partition));
          if (!result.status.ok()) continue;
          const absl::StatusOr<GroupId> log = catalogue.FindGroup(item.topic, item.partition);
          const Term epoch = log.ok() ? links.LeaderEpochOf(*log) : Term{};
          // Without an epoch, the offset could apply to other records after a forced recovery.
          if (epoch == Term{} && item.start > Offset(0))
            result.status = MakeError(Reason::LEADER_UNKNOWN, "the partition has no leader");
          else
            offsets.push_back({{result.topic, item.partition},
                               item.start,
                               "",
                               static_cast<uint32_t>(epoch.value())});
        }
        for (const OffsetToCommit& item : offsets) resets->Watch(core, item.partition);
        VARVE_RETURN_IF_ERROR(ShareWindows(core, request.group).Alter(times, offsets));
        resets->Compare(core);
        return out;
      });
}

void ShareGroupCalls::DeleteOffsets(RequestContext context, DeleteShareOffsetsRequest request,
                                    Reply<ShareOffsetsReply> reply) {
  static constexpr Rights kRights = {.topic = Operation::kRead, .group = Operation::kDelete};
  const size_t items = request.topics.size();
  auto resets =
      ResetEvents::For(parts_.gate.events(), parts_.catalogue, context, request.group, &reply);
  auto pending = Admit(context,
                       {Rpc::kResetOffsets,
                        request.group,
                        items * kOffsetBytes,
                        items == 0 ? absl::OkStatus() : CheckItemCount(items),
                        {request.topics.begin(), request.topics.end()},
                        &kRights,
                        ", delete offsets"},
                       std::move(reply));
  if (!pending) return;
  std::string group = request.group;
  route_.Ask(std::move(group), std::move(pending), items * kOffsetBytes,
             [&catalogue = parts_.catalogue, resets, request = std::move(request)](
                 GroupCore& core, const GroupTimes&) -> absl::StatusOr<ShareOffsetsReply> {
               ShareOffsetsReply out;
               std::set<TopicId> topics;
               for (const std::string& name : request.topics)
                 topics.insert(out.results.emplace_back(FindShareTopic(catalogue, name)).topic);
               if (const Group* known = core.Find(request.group))
                 for (const auto& [partition, window] : known->windows)
                   if (topics.contains(partition.topic)) resets->Watch(core, partition);
               VARVE_ASSIGN_OR_RETURN(topics, ShareWindows(core, request.group).Delete(topics));
               resets->Compare(core);
               for (ShareOffsetsReply::Result& result : out.results)
                 if (result.status.ok() && !topics.contains(result.topic))
                   result.status = MakeError(Reason::UNKNOWN_PARTITION,
                                             "the group has no offsets of this topic");
               return out;
             });
}

// --- Settings. Kafka's admin clients do not retry these requests, so the broker does.

bool ShareGroupCalls::MayHaveSettings() const {
  return parts_.catalogue.Find(kGroupsTopic) != nullptr;
}

template <class T, class Use>
void ShareGroupCalls::CallUntilAnswered(GroupCall call, PendingRef<T> pending, Use use) const {
  parts_.links.Call(call, [this, call, pending, use = std::move(use)](
                              const absl::StatusOr<GroupAnswer>& answer) mutable {
    if (pending->answered()) return;
    if (answer.ok()) return use(*answer);
    const Reason reason = ReasonOf(answer.status());
    // UNKNOWN_TOPIC comes from a broker that has not yet heard of @groups.
    if (!InfoOf(reason).retryable && reason != Reason::UNKNOWN_TOPIC)
      return pending->Answer(answer.status());
    parts_.host.requests().RunAt(
        parts_.clock.Now() + kSettingsRetryPause,
        [this, call = std::move(call), pending, use = std::move(use)]() mutable {
          if (!pending->answered()) CallUntilAnswered(std::move(call), pending, std::move(use));
        });
  });
}

void ShareGroupCalls::AnswerWithSettings(GroupCall call,
                                         PendingRef<GroupSettingsReply> pending) const {
  CallUntilAnswered(ToCoordinator(std::move(call)), pending, [pending](const GroupAnswer& answer) {
    pending->Answer(GroupSettingsReply{OverridesOf(answer)});
  });
}

void ShareGroupCalls::GetSettings(RequestContext context, GroupSettingsRequest request,
                                  Reply<GroupSettingsReply> reply) {
  ShareGroupCall admitted{Rpc::kGetGroupConfig, request.group};
  admitted.required_features = std::move(request.required_features);
  auto pending = Admit(context, std::move(admitted), std::move(reply));
  if (!pending) return;
  if (!MayHaveSettings()) return pending->AnswerLater(GroupSettingsReply{});
  GroupCall call;
  call.set_kind(GroupCall::KIND_GET_SETTINGS);
  call.set_group(request.group);
  AnswerWithSettings(std::move(call), std::move(pending));
}

void ShareGroupCalls::AlterSettings(RequestContext context, GroupSettingsRequest request,
                                    Reply<GroupSettingsReply> reply) {
  ShareGroupCall admitted{Rpc::kAlterGroupConfig, request.group};
  admitted.validate_only = request.validate_only;
  admitted.required_features = std::move(request.required_features);
  absl::Status valid = CheckGroupSettingsChange(request.change);
  if (request.change.replaces_all) admitted.details = ", replace all settings";
  for (const auto& [name, value] : request.change.values)
    if (valid.ok()) admitted.details += value ? StrCat(", ", name, "=", *value) : ", unset " + name;
  auto pending = Admit(context, std::move(admitted), std::move(reply));
  if (!pending) return;
  if (!valid.ok()) return pending->AnswerLater(valid);
  GroupCall call = GroupCallOf(request.group, request.change, request.validate_only);
  if (MayHaveSettings()) return AlterIfAllowed(context, std::move(call), std::move(pending));
  parts_.broker.CallController(
      context, EnsureTopicCall(kGroupsTopic),
      [this, context, call = std::move(call), pending](const absl::StatusOr<TopicRef>& created) {
        if (!created.ok()) return pending->Answer(created.status());
        if (!pending->answered()) AlterIfAllowed(context, call, pending);
      });
}

// The broker writes dead letters without a user's rights, so whoever directs them needs these. A
// trial run of the change tells which topics they would go to and come from.
void ShareGroupCalls::AlterIfAllowed(const RequestContext& context, GroupCall call,
                                     PendingRef<GroupSettingsReply> pending) const {
  const bool directs = std::ranges::any_of(call.settings(), [](const auto& setting) {
    return (setting.name() == kDeadLetterTopic || setting.name() == kDeadLetterCopies) &&
           setting.has_value();
  });
  if (!directs) return AnswerWithSettings(std::move(call), std::move(pending));
  GroupCall trial = ToCoordinator(call);
  trial.set_validate_only(true);
  CallUntilAnswered(std::move(trial), pending,
                    [this, context, call = std::move(call), pending](const GroupAnswer& answer) {
                      const absl::Status allowed = CheckDeadLetterRights(parts_, context, answer);
                      allowed.ok() ? AnswerWithSettings(call, pending) : pending->Answer(allowed);
                    });
}

void ShareGroupCalls::ListConfiguredGroups(RequestContext context,
                                           Reply<ConfiguredGroupsReply> reply) {
  Reply<ConfiguredGroupsReply> filtered = [&gate = parts_.gate, context, reply = std::move(reply)](
                                              absl::StatusOr<ConfiguredGroupsReply> all) mutable {
    if (all.ok())
      std::erase_if(all->groups, [&](const std::string& name) {
        return !gate.Allows(context, Operation::kDescribeConfigs, {Resource::Kind::kGroup, name});
      });
    reply(std::move(all));
  };
  auto pending = Admit(context, {Rpc::kListGroups, std::nullopt}, std::move(filtered));
  if (!pending) return;
  if (MayHaveSettings()) return ListFrom(0, {}, std::move(pending));
  pending->AnswerLater(ConfiguredGroupsReply{});
}

void ShareGroupCalls::ListFrom(uint32_t coordinator, ConfiguredGroupsReply found,
                               PendingRef<ConfiguredGroupsReply> pending) const {
  if (coordinator == kGroupsPartitions) {
    std::ranges::sort(found.groups);
    return pending->Answer(std::move(found));
  }
  GroupCall call;
  call.set_kind(GroupCall::KIND_LIST_CONFIGURED_GROUPS);
  call.set_coordinator(coordinator);
  CallUntilAnswered(
      std::move(call), pending,
      [this, coordinator, found = std::move(found), pending](const GroupAnswer& answer) mutable {
        found.groups.insert(found.groups.end(), answer.groups().begin(), answer.groups().end());
        ListFrom(coordinator + 1, std::move(found), pending);
      });
}

// --- Leaders of partitions

void ShareGroupCalls::ReadState(ReadShareStateRequest request, Reply<ReadShareStateReply> reply) {
  parts_.links.Call(ToCoordinator(GroupCallOf(request)),
                    [windows = request.windows.size(),
                     reply = std::move(reply)](const absl::StatusOr<GroupAnswer>& answer) mutable {
                      reply(answer.ok() ? ReadReplyOf(*answer, windows) : answer.status());
                    });
}

void ShareGroupCalls::WriteState(WriteShareStateRequest request,
                                 Reply<WriteShareStateReply> reply) {
  parts_.links.Call(ToCoordinator(GroupCallOf(request)),
                    [windows = request.windows.size(),
                     reply = std::move(reply)](const absl::StatusOr<GroupAnswer>& answer) mutable {
                      reply(answer.ok() ? WriteReplyOf(*answer, windows) : answer.status());
                    });
}

}  // namespace varve::server
