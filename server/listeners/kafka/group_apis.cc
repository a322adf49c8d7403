// The Kafka APIs of group members: the four of the classic protocol, and the heartbeats of consumer
// and share groups.
#include <string>
#include <utility>

#include "server/api/kafka_group_service.h"
#include "server/api/share_group_service.h"
#include "server/groups/group_limits.h"
#include "server/kafka_protocol/wire/consumer_group_heartbeat.h"
#include "server/kafka_protocol/wire/heartbeat.h"
#include "server/kafka_protocol/wire/join_group.h"
#include "server/kafka_protocol/wire/leave_group.h"
#include "server/kafka_protocol/wire/share_group_heartbeat.h"
#include "server/kafka_protocol/wire/sync_group.h"
#include "server/listeners/kafka/api_table.h"

namespace varve::server::kafka {
namespace {

// The group's rebalance timeout ends the wait at a barrier, not the request's deadline.
constexpr Nanos kBarrierDeadline = kMaxProgressTimeout + kMaxSessionTimeout;

wire::JoinGroupResponse JoinGroupResponseOf(const Call& call, std::string member,
                                            absl::StatusOr<ClassicJoinReply> reply) {
  wire::JoinGroupResponse response;
  if (call.version() < 7) response.protocol_name = "";
  response.error_code = call.Error(reply.status());
  response.member_id = reply.ok() ? std::move(reply->member) : std::move(member);
  if (reply.ok() && reply->id_only) response.error_code = ErrorCode::MEMBER_ID_REQUIRED;
  if (response.error_code != ErrorCode::NONE) return response;
  response.generation_id = reply->generation;
  response.protocol_type = std::move(reply->protocol_type);
  response.protocol_name = std::move(reply->protocol);
  response.leader = std::move(reply->leader);
  response.skip_assignment = reply->skip_assignment;
  for (ClassicJoinReply::Member& one : reply->members) {
    auto& out = response.members.emplace_back();
    out.member_id = std::move(one.id.member);
    if (!one.id.instance.empty()) out.group_instance_id = std::move(one.id.instance);
    out.metadata = std::move(one.metadata);
  }
  return response;
}

void HandleJoinGroup(const CallPtr& call, wire::JoinGroupRequest request) {
  ClassicJoinRequest join;
  join.group = std::move(request.group_id);
  join.id = {request.member_id, request.group_instance_id.value_or("")};
  join.client_host = call->client_host();
  join.session_timeout = request.session_timeout_ms * kMillisecond;
  join.rebalance_timeout = request.rebalance_timeout_ms * kMillisecond;
  join.protocol_type = std::move(request.protocol_type);
  for (auto& protocol : request.protocols)
    join.protocols.push_back({std::move(protocol.name), std::move(protocol.metadata)});
  join.id_first = call->version() >= 4;
  join.can_skip_assignment = call->version() >= 9;
  call->services().groups.kafka().Join(
      call->Context(kBarrierDeadline), std::move(join),
      call->Then([call, member = std::move(request.member_id)](
                     absl::StatusOr<ClassicJoinReply> reply) mutable {
        call->Respond(JoinGroupResponseOf(*call, std::move(member), std::move(reply)));
      }));
}

void HandleSyncGroup(const CallPtr& call, wire::SyncGroupRequest request) {
  ClassicSyncRequest sync;
  sync.group = std::move(request.group_id);
  sync.id = {std::move(request.member_id), request.group_instance_id.value_or("")};
  sync.generation = request.generation_id;
  sync.protocol_type = std::move(request.protocol_type);
  sync.protocol = std::move(request.protocol_name);
  for (auto& one : request.assignments)
    sync.assignments.push_back({std::move(one.member_id), std::move(one.assignment)});
  call->services().groups.kafka().Sync(
      call->Context(kBarrierDeadline), std::move(sync),
      call->Then([call](absl::StatusOr<ClassicSyncReply> reply) {
        wire::SyncGroupResponse response;
        // Clients know GROUP_MAX_SIZE_REACHED only from JoinGroup.
        response.error_code =
            call->Error(reply.status(), {{Reason::GROUP_FULL, ErrorCode::UNKNOWN_SERVER_ERROR}});
        if (reply.ok()) {
          response.protocol_type = std::move(reply->protocol_type);
          response.protocol_name = std::move(reply->protocol);
          response.assignment = std::move(reply->assignment);
        }
        call->Respond(std::move(response));
      }));
}

void HandleClassicHeartbeat(const CallPtr& call, wire::HeartbeatRequest request) {
  call->services().groups.kafka().Heartbeat(
      call->Context(),
      {std::move(request.group_id),
       {std::move(request.member_id), request.group_instance_id.value_or("")},
       request.generation_id},
      call->Then([call](const absl::StatusOr<ClassicHeartbeatReply>& reply) {
        wire::HeartbeatResponse response;
        response.error_code = call->Error(reply.status());
        call->Respond(response);
      }));
}

// Before version 3 a request names one member, and its error is that of the response.
void HandleLeaveGroup(const CallPtr& call, wire::LeaveGroupRequest request) {
  ClassicLeaveRequest leave{std::move(request.group_id), {}};
  if (call->version() < 3) leave.members.push_back({std::move(request.member_id), ""});
  for (const auto& one : request.members)
    leave.members.push_back({one.member_id, one.group_instance_id.value_or("")});
  call->services().groups.kafka().Leave(
      call->Context(), std::move(leave),
      call->Then([call, members = std::move(request.members)](
                     const absl::StatusOr<ClassicLeaveReply>& reply) mutable {
        wire::LeaveGroupResponse response;
        const bool single = reply.ok() && call->version() < 3;
        response.error_code = call->Error(single ? reply->results.front() : reply.status());
        for (size_t i = 0; reply.ok() && i < members.size(); ++i)
          response.members.push_back({std::move(members[i].member_id),
                                      std::move(members[i].group_instance_id),
                                      call->Error(reply->results[i])});
        call->Respond(std::move(response));
      }));
}

// The fields that the heartbeats of both types of group have.
ConsumerHeartbeatRequest TakeHeartbeat(const Call& call, auto& request) {
  ConsumerHeartbeatRequest beat;
  beat.group = std::move(request.group_id);
  beat.id.member = std::move(request.member_id);
  beat.epoch = request.member_epoch;
  beat.client_host = call.client_host();
  beat.rack = std::move(request.rack_id);
  if (const auto& names = request.subscribed_topic_names)
    beat.topics.emplace(names->begin(), names->end());
  return beat;
}

ConsumerHeartbeatRequest ConsumerHeartbeatOf(const Call& call,
                                             wire::ConsumerGroupHeartbeatRequest request) {
  ConsumerHeartbeatRequest beat = TakeHeartbeat(call, request);
  beat.id.instance = request.instance_id.value_or("");
  if (request.rebalance_timeout_ms >= 0)
    beat.rebalance_timeout = request.rebalance_timeout_ms * kMillisecond;
  beat.pattern = std::move(request.subscribed_topic_regex);
  beat.assignor = std::move(request.server_assignor);
  if (!request.topic_partitions) return beat;
  beat.owned.emplace();
  for (const auto& topic : *request.topic_partitions)
    for (const int32_t partition : topic.partitions)
      beat.owned->insert({topic.topic_id, PartitionAt(partition)});
  return beat;
}

template <class Response>
Response HeartbeatResponseOf(ErrorCode code, absl::StatusOr<ConsumerHeartbeatReply> reply) {
  Response response;
  response.error_code = code;
  response.error_message = ErrorMessage(reply.status());
  if (!reply.ok()) return response;
  response.member_id = std::move(reply->member);
  response.member_epoch = reply->epoch;
  response.heartbeat_interval_ms = static_cast<int32_t>(reply->heartbeat_interval / kMillisecond);
  if (!reply->assignment) return response;
  response.assignment = typename Response::Assignment{};
  auto& topics = response.assignment->topic_partitions;
  for (const TopicPartition& partition : *reply->assignment) {
    if (topics.empty() || topics.back().topic_id != partition.topic)
      topics.push_back({partition.topic, {}});
    topics.back().partitions.push_back(static_cast<int32_t>(partition.partition.value()));
  }
  return response;
}

void HandleConsumerGroupHeartbeat(const CallPtr& call,
                                  wire::ConsumerGroupHeartbeatRequest request) {
  call->services().groups.kafka().ConsumerHeartbeat(
      call->Context(), ConsumerHeartbeatOf(*call, std::move(request)),
      call->Then([call](absl::StatusOr<ConsumerHeartbeatReply> reply) {
        const ErrorCode code = call->Error(
            reply.status(), {{Reason::INCONSISTENT_GROUP_PROTOCOL, ErrorCode::GROUP_ID_NOT_FOUND},
                             {Reason::INVALID_GROUP_NAME, ErrorCode::INVALID_REQUEST}});
        call->Respond(
            HeartbeatResponseOf<wire::ConsumerGroupHeartbeatResponse>(code, std::move(reply)));
      }));
}

void HandleShareGroupHeartbeat(const CallPtr& call, wire::ShareGroupHeartbeatRequest request) {
  ConsumerHeartbeatRequest beat = TakeHeartbeat(*call, request);
  beat.max_share_members =
      static_cast<uint32_t>(call->settings().Number(ClusterSetting::kShareGroupMaxSize));
  call->services().groups.share().Heartbeat(
      call->Context(), std::move(beat),
      call->Then([call](absl::StatusOr<ConsumerHeartbeatReply> reply) {
        const ErrorCode code =
            call->Error(reply.status(), {{Reason::INVALID_GROUP_NAME, ErrorCode::INVALID_REQUEST}});
        call->Respond(
            HeartbeatResponseOf<wire::ShareGroupHeartbeatResponse>(code, std::move(reply)));
      }));
}

}  // namespace

void AddGroupApis(ApiTable& table) {
  table.Add<wire::JoinGroupRequest>(0, 9, HandleJoinGroup);
  table.Add<wire::SyncGroupRequest>(0, 5, HandleSyncGroup);
  table.Add<wire::HeartbeatRequest>(0, 4, HandleClassicHeartbeat);
  table.Add<wire::LeaveGroupRequest>(0, 5, HandleLeaveGroup);
  table.Add<wire::ConsumerGroupHeartbeatRequest>(0, 1, HandleConsumerGroupHeartbeat);
  table.Add<wire::ShareGroupHeartbeatRequest>(1, 1, HandleShareGroupHeartbeat);
}

}  // namespace varve::server::kafka
