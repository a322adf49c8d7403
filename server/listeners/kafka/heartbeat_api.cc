// ShareGroupHeartbeat: membership in a share group.
#include <utility>

#include "server/api/share_group_service.h"
#include "server/listeners/kafka/share_apis.h"
#include "server/listeners/kafka/wire/share_group_heartbeat.h"

namespace varve::server::kafka {
namespace {

wire::ShareGroupHeartbeatResponse ShareHeartbeatResponseOf(
    const Call& call, absl::StatusOr<ConsumerHeartbeatReply> reply) {
  wire::ShareGroupHeartbeatResponse response;
  response.error_code =
      call.Error(reply.status(), {{Reason::INVALID_GROUP_NAME, ErrorCode::INVALID_REQUEST}});
  response.error_message = ErrorMessage(reply.status());
  if (!reply.ok()) return response;
  response.member_id = std::move(reply->member);
  response.member_epoch = reply->epoch;
  response.heartbeat_interval_ms = static_cast<int32_t>(reply->heartbeat_interval / kMillisecond);
  if (!reply->assignment) return response;
  response.assignment = wire::ShareGroupHeartbeatResponse::Assignment{};
  auto& topics = response.assignment->topic_partitions;
  for (const TopicPartition& partition : *reply->assignment) {
    if (topics.empty() || topics.back().topic_id != partition.topic)
      topics.push_back({partition.topic, {}});
    topics.back().partitions.push_back(static_cast<int32_t>(partition.partition.value()));
  }
  return response;
}

void HandleShareGroupHeartbeat(const CallPtr& call, wire::ShareGroupHeartbeatRequest request) {
  ConsumerHeartbeatRequest beat;
  beat.group = std::move(request.group_id);
  beat.id.member = std::move(request.member_id);
  beat.epoch = request.member_epoch;
  beat.client_host = call->client_host();
  beat.rack = std::move(request.rack_id);
  beat.max_share_members = call->options().share_group_max_size;
  if (const auto& names = request.subscribed_topic_names)
    beat.topics.emplace(names->begin(), names->end());
  call->services().groups.share().Heartbeat(
      call->Context(), std::move(beat),
      call->Then([call](absl::StatusOr<ConsumerHeartbeatReply> reply) {
        call->Respond(ShareHeartbeatResponseOf(*call, std::move(reply)));
      }));
}

}  // namespace

void AddShareHeartbeatApi(ApiTable& table) {
  table.Add<wire::ShareGroupHeartbeatRequest>(1, 1, HandleShareGroupHeartbeat);
}

}  // namespace varve::server::kafka
