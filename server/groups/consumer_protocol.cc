#include "server/groups/consumer_protocol.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "server/groups/group_histories.h"
#include "server/groups/group_limits.h"
#include "server/groups/group_migration.h"

namespace varve::server {
namespace {

using NamedConsumer = std::pair<const std::string, GroupMember>;

absl::Status NoConsumer() {
  return MakeError(Reason::UNKNOWN_MEMBER, "the group has no member with this id");
}

const NamedConsumer* FindInstance(const Group& group, const std::string& instance) {
  if (instance.empty()) return nullptr;
  for (const NamedConsumer& named : group.members)
    if (named.second.consumer && named.second.consumer->instance_id == instance) return &named;
  return nullptr;
}

absl::Status CheckConsumerRequest(const ConsumerHeartbeatRequest& request) {
  const size_t longest = std::max(request.id.instance.size(), request.rack.value_or("").size());
  if (longest > kMaxGroupNameBytes)
    return MakeError(Reason::INVALID_REQUEST, "an instance id or rack may have ",
                     kMaxGroupNameBytes, " bytes, not ", longest);
  if (request.epoch < kStaticLeaveEpoch)
    return MakeError(Reason::INVALID_REQUEST, "the member epoch ", request.epoch, " is invalid");
  if (request.epoch == kStaticLeaveEpoch && request.id.instance.empty())
    return MakeError(Reason::INVALID_REQUEST, "only a static member can leave with epoch -2");
  if (request.epoch != 0) return absl::OkStatus();
  if (!request.rebalance_timeout || (!request.topics && !request.pattern))
    return MakeError(Reason::INVALID_REQUEST,
                     "a join requires a rebalance timeout, and topics or a pattern");
  if (request.owned && !request.owned->empty())
    return MakeError(Reason::INVALID_REQUEST, "a member that joins cannot own partitions");
  return absl::OkStatus();
}

// Kafka's "uniform" assignor moves as few partitions as possible, like the native "sticky".
absl::StatusOr<Subscription> UpdatedSubscription(Subscription wants,
                                                 const ConsumerHeartbeatRequest& request,
                                                 const MembershipSettings& settings) {
  wants.session_timeout = settings.session_timeout;
  if (request.rebalance_timeout)
    wants.progress_timeout =
        std::clamp(*request.rebalance_timeout, kMinSessionTimeout, kMaxProgressTimeout);
  if (request.topics) wants.topics = *request.topics;
  if (request.pattern) wants.pattern = *request.pattern;
  wants.user = wants.pattern.empty() ? "" : request.user;
  wants.address = wants.user.empty() ? "" : request.client_host;
  if (!request.assignor) return wants;
  if (*request.assignor != "uniform" && *request.assignor != "range")
    return MakeError(Reason::UNSUPPORTED_ASSIGNOR, "the assignors are \"uniform\" and \"range\"");
  wants.assignor = *request.assignor == "range" ? Assignor::kRange : Assignor::kSticky;
  return wants;
}

// A join always begins a new session, because the client has dropped all its partitions.
absl::Status PrepareJoin(const Group* group, const ConsumerHeartbeatRequest& request,
                         const MembershipSettings& settings, MemberHeartbeat* beat) {
  VARVE_ASSIGN_OR_RETURN(beat->subscription, UpdatedSubscription({}, request, settings));
  beat->consumer = {request.id.instance, request.rack.value_or(""), request.client_host};
  beat->session = 1;
  if (group == nullptr) return absl::OkStatus();
  const NamedConsumer* former = FindInstance(*group, request.id.instance);
  if (const auto same = group->members.find(beat->member); same != group->members.end()) {
    if (former != nullptr && former != &*same)
      return MakeError(Reason::MEMBER_FENCED, "another member has this instance id");
    former = &*same;
  } else if (former != nullptr) {
    // A static member of the classic protocol does not announce that it stops.
    if (!former->second.consumer->away && !former->second.is_classic())
      return MakeError(Reason::UNRELEASED_INSTANCE_ID,
                       "another member with this instance id has not left the group");
    beat->replaces = former->first;
  }
  if (former != nullptr) beat->session = former->second.session + 1;
  return absl::OkStatus();
}

absl::Status PrepareHeartbeat(const GroupMember& member, const ConsumerHeartbeatRequest& request,
                              const MembershipSettings& settings, MemberHeartbeat* beat) {
  beat->session = member.session;
  beat->consumer = member.consumer;
  if (request.epoch == kStaticLeaveEpoch) {
    beat->consumer->away = true;
    beat->epoch = member.epoch;
    beat->held.emplace();
    return absl::OkStatus();
  }
  beat->epoch = GroupEpoch(static_cast<uint64_t>(request.epoch));
  if (member.consumer->away || beat->epoch > member.epoch || beat->epoch < member.joined_epoch)
    return MakeError(Reason::FENCED_MEMBER_EPOCH, "the member's epoch is ", member.epoch, ", not ",
                     request.epoch);
  if (request.rack) beat->consumer->rack = *request.rack;
  beat->held = request.owned;
  VARVE_ASSIGN_OR_RETURN(Subscription wants,
                         UpdatedSubscription(member.subscription, request, settings));
  if (wants != member.subscription) beat->subscription = std::move(wants);
  return absl::OkStatus();
}

// A client sends all fields again after an error or a lost response, and expects the assignment.
ConsumerHeartbeatReply ReplyToConsumer(const Group& group, const std::string& id,
                                       const ConsumerHeartbeatRequest& request,
                                       const MembershipSettings& settings, MemberAnswer answer) {
  ConsumerHeartbeatReply reply{id, static_cast<int32_t>(answer.epoch.value()),
                               settings.heartbeat_interval, std::move(answer.assignment)};
  if (!GroupCore::IsStable(group)) reply.heartbeat_interval = kRebalancingHeartbeatInterval;
  if (!reply.assignment && request.rebalance_timeout && request.owned) {
    reply.assignment.emplace();
    for (const auto& [partition, holding] : group.members.at(id).held)
      if (holding.revoked == GroupEpoch{}) reply.assignment->push_back(partition);
  }
  return reply;
}

}  // namespace

absl::StatusOr<const GroupMember*> FindConsumer(const Group& group, const KafkaMemberId& id) {
  const auto at = group.members.find(id.member);
  const bool known = at != group.members.end() && at->second.consumer;
  if (known && (id.instance.empty() || id.instance == at->second.consumer->instance_id))
    return &at->second;
  if (FindInstance(group, id.instance) == nullptr) return NoConsumer();
  return MakeError(Reason::MEMBER_FENCED, "another member has this instance id");
}

absl::StatusOr<ConsumerHeartbeatReply> HandleConsumerHeartbeat(
    GroupCore& core, const GroupTimes& times, const ConsumerHeartbeatRequest& request,
    const std::string& new_id) {
  VARVE_RETURN_IF_ERROR(CheckConsumerRequest(request));
  // A member that joins after a recovery must not be taken for one from before it.
  if (request.epoch == 0) GroupHistories(core, request.group).Review(times.now);
  const Group* group = core.Find(request.group);
  if (group != nullptr && group->type == GroupType::kShare)
    return MakeError(Reason::UNKNOWN_GROUP, "group \"", request.group, "\" is a share group");
  const MembershipSettings& settings = core.SettingsOf(request.group).consumer;
  MemberHeartbeat beat;
  beat.group = request.group;
  beat.member = request.id.member.empty() && request.epoch == 0 ? new_id : request.id.member;
  beat.client_id = request.client_id;
  if (request.epoch == 0) {
    if (group != nullptr && group->type == GroupType::kClassic) {
      VARVE_RETURN_IF_ERROR(UpdatedSubscription({}, request, settings).status());
      VARVE_RETURN_IF_ERROR(GroupMigration(core, request.group).Upgrade(times.now));
    }
    VARVE_RETURN_IF_ERROR(PrepareJoin(group, request, settings, &beat));
  } else {
    if (group == nullptr) return NoConsumer();
    VARVE_ASSIGN_OR_RETURN(const GroupMember* member, FindConsumer(*group, request.id));
    if (member->is_classic()) return NoConsumer();
    if (request.epoch == kLeaveEpoch) {
      VARVE_RETURN_IF_ERROR(core.Leave(times.now, beat.group, beat.member, member->session));
      return ConsumerHeartbeatReply{beat.member, request.epoch, 0, std::nullopt};
    }
    VARVE_RETURN_IF_ERROR(PrepareHeartbeat(*member, request, settings, &beat));
  }
  VARVE_ASSIGN_OR_RETURN(MemberAnswer answer, core.Heartbeat(times, beat));
  if (request.epoch == kStaticLeaveEpoch)
    return ConsumerHeartbeatReply{beat.member, request.epoch, 0, std::nullopt};
  return ReplyToConsumer(*core.Find(request.group), beat.member, request, settings,
                         std::move(answer));
}

}  // namespace varve::server
