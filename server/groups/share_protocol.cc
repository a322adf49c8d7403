#include "server/groups/share_protocol.h"

#include <algorithm>

#include "common/base/error.h"
#include "server/groups/group_limits.h"
#include "server/groups/share_windows.h"

namespace varve::server {
namespace {

bool IsBlank(const std::string& text) {
  return std::ranges::all_of(text, [](unsigned char c) { return c <= ' '; });
}

absl::Status CheckShareRequest(const ConsumerHeartbeatRequest& request) {
  if (IsBlank(request.group) || IsBlank(request.id.member))
    return MakeError(Reason::INVALID_REQUEST, "a heartbeat requires a group id and a member id");
  if (request.rack && (IsBlank(*request.rack) || request.rack->size() > kMaxGroupNameBytes))
    return MakeError(Reason::INVALID_REQUEST, "a rack has 1 to ", kMaxGroupNameBytes, " bytes");
  if (request.epoch < kLeaveEpoch)
    return MakeError(Reason::INVALID_REQUEST, "the member epoch ", request.epoch, " is invalid");
  if (request.epoch == 0 && (!request.topics || request.topics->empty()))
    return MakeError(Reason::INVALID_REQUEST, "a join requires topics");
  return absl::OkStatus();
}

// `member` is null if the group does not have it yet.
MemberHeartbeat ShareBeatOf(const ConsumerHeartbeatRequest& request, const GroupMember* member,
                            const MembershipSettings& settings) {
  MemberHeartbeat beat;
  beat.group = request.group;
  beat.member = request.id.member;
  beat.session = (member == nullptr ? 0 : member->session) + (request.epoch == 0 ? 1 : 0);
  beat.epoch = GroupEpoch(static_cast<uint64_t>(request.epoch));
  beat.client_id = request.client_id;
  beat.share = true;
  beat.consumer = request.epoch == 0 ? ConsumerDetails{"", "", request.client_host}
                                     : member->consumer.value_or(ConsumerDetails{});
  if (request.rack) beat.consumer->rack = *request.rack;
  if (request.topics || member->subscription.session_timeout != settings.session_timeout) {
    beat.subscription.emplace();
    beat.subscription->topics = request.topics ? *request.topics : member->subscription.topics;
    beat.subscription->session_timeout = settings.session_timeout;
  }
  return beat;
}

ShareHeartbeatOutcome ShareOutcomeOf(const Group& group, const GroupSettings& settings,
                                     const ConsumerHeartbeatRequest& request) {
  const GroupMember& member = group.members.at(request.id.member);
  const bool waits = group.assignment_due || member.held.size() != member.target.size();
  ShareHeartbeatOutcome out{
      {request.id.member, static_cast<int32_t>(member.epoch.value()),
       waits ? kRebalancingHeartbeatInterval : settings.share.heartbeat_interval, std::nullopt},
      {},
      settings.offset_reset};
  // A client sends its topics again after an error or a lost response.
  if (request.topics || out.reply.epoch != request.epoch) {
    out.reply.assignment.emplace();
    for (const auto& [partition, holding] : member.held) out.reply.assignment->push_back(partition);
  }
  if (!waits) return out;
  for (const auto& [partition, window] : group.windows)
    if (!window.started() && member.topics.contains(partition.topic))
      out.unstarted.push_back({partition, window.state_epoch, window.written});
  return out;
}

// Shares out partitions that all of `members`, and no others, subscribe to.
void AssignAmong(const std::vector<std::string>& members,
                 const std::vector<TopicPartition>& partitions, const Assignment& former,
                 Assignment* out) {
  const size_t readers = (members.size() + partitions.size() - 1) / partitions.size();
  const size_t least = partitions.size() * readers / members.size();
  size_t larger = partitions.size() * readers % members.size();  // members that get one more
  std::map<TopicPartition, size_t> missing;                      // readers
  for (const TopicPartition& partition : partitions) missing.emplace(partition, readers);
  const std::set<TopicPartition> none;
  std::set<std::pair<size_t, std::string>> by_load;
  for (const std::string& member : members) {
    size_t load = 0;
    const auto had = former.find(member);
    for (const TopicPartition& partition : had == former.end() ? none : had->second) {
      const auto at = missing.find(partition);
      if (at == missing.end() || at->second == 0) continue;
      if (load > least || (load == least && larger == 0)) break;
      if (load++ == least) --larger;
      --at->second;
      out->at(member).insert(partition);
    }
    by_load.emplace(load, member);
  }
  for (auto& [partition, count] : missing) {
    for (; count > 0; --count) {
      auto next = by_load.begin();
      while (!out->at(next->second).insert(partition).second) ++next;
      auto node = by_load.extract(next);
      ++node.value().first;
      by_load.insert(std::move(node));
    }
  }
}

}  // namespace

absl::StatusOr<ShareHeartbeatOutcome> HandleShareHeartbeat(
    GroupCore& core, const GroupTimes& times, const ConsumerHeartbeatRequest& request) {
  VARVE_RETURN_IF_ERROR(CheckShareRequest(request));
  const Group* group = core.Find(request.group);
  if (group != nullptr || request.epoch != 0)
    VARVE_RETURN_IF_ERROR(ShareWindows::CheckGroup(request.group, group));
  const GroupMember* member = nullptr;
  if (group != nullptr && group->members.contains(request.id.member))
    member = &group->members.at(request.id.member);
  if (member == nullptr && request.epoch != 0)
    return MakeError(Reason::UNKNOWN_MEMBER, "the group has no member with this id");
  if (request.epoch == kLeaveEpoch) {
    VARVE_RETURN_IF_ERROR(core.Leave(times.now, request.group, request.id.member, member->session));
    return ShareHeartbeatOutcome{{request.id.member, kLeaveEpoch, 0, std::nullopt}};
  }
  if (member == nullptr && group != nullptr && group->members.size() >= request.max_share_members)
    return MakeError(Reason::GROUP_FULL, "share group \"", request.group, "\" has its limit of ",
                     request.max_share_members, " members; raise group.share.max.size");
  const GroupSettings& settings = core.SettingsOf(request.group);
  const MemberHeartbeat beat = ShareBeatOf(request, member, settings.share);
  if (request.epoch != 0 && (beat.epoch > member->epoch || beat.epoch < member->joined_epoch))
    return MakeError(Reason::FENCED_MEMBER_EPOCH, "the member's epoch is ", member->epoch, ", not ",
                     request.epoch);
  if (request.topics)
    VARVE_RETURN_IF_ERROR(ShareWindows(core, request.group).CheckCapacity(*request.topics));
  VARVE_RETURN_IF_ERROR(core.Heartbeat(times, beat).status());
  return ShareOutcomeOf(*core.Find(request.group), settings, request);
}

Assignment AssignShared(const std::map<TopicId, uint32_t>& partitions,
                        const std::map<std::string, std::set<TopicId>>& subscriptions,
                        const Assignment& former) {
  Assignment out;
  for (const auto& [member, topics] : subscriptions) out[member];
  std::map<std::vector<std::string>, std::vector<TopicPartition>> by_subscribers;
  for (const auto& [topic, count] : partitions) {
    std::vector<std::string> subscribers;
    for (const auto& [member, topics] : subscriptions)
      if (topics.contains(topic)) subscribers.push_back(member);
    if (subscribers.empty() || count == 0) continue;
    std::vector<TopicPartition>& shared = by_subscribers[std::move(subscribers)];
    for (uint32_t i = 0; i < count; ++i) shared.push_back({topic, PartitionId(i)});
  }
  for (const auto& [members, shared] : by_subscribers) AssignAmong(members, shared, former, &out);
  return out;
}

void ReconcileShared(const Group& group, GroupEpoch next, GroupMember* member) {
  const auto belongs = [&](const TopicPartition& partition) {
    const auto window = group.windows.find(partition);
    return member->target.contains(partition) && member->topics.contains(partition.topic) &&
           window != group.windows.end() && window->second.started();
  };
  if (std::erase_if(member->held, [&](const auto& entry) { return !belongs(entry.first); }) > 0)
    member->epoch = next;
  for (const TopicPartition& partition : member->target)
    if (belongs(partition) && member->held.emplace(partition, Holding{next, {}}).second)
      member->epoch = next;
}

}  // namespace varve::server
