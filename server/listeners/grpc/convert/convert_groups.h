// Between the messages of varve/v1/group.proto and the structs of GroupService, field by field.
#ifndef VARVE_SERVER_LISTENERS_GRPC_CONVERT_CONVERT_GROUPS_H_
#define VARVE_SERVER_LISTENERS_GRPC_CONVERT_CONVERT_GROUPS_H_

#include "absl/status/statusor.h"
#include "server/api/group_service.h"
#include "server/api/share_group_service.h"
#include "server/listeners/grpc/convert/convert.h"
#include "varve/v1/group.pb.h"

namespace varve::server {

// Requests: hostile. INVALID_REQUEST names the field.
absl::StatusOr<HeartbeatRequest> FromProto(const varve::v1::HeartbeatRequest& in);
absl::StatusOr<LeaveGroupRequest> FromProto(const varve::v1::LeaveGroupRequest& in);
absl::StatusOr<CommitOffsetsRequest> FromProto(const varve::v1::CommitOffsetsRequest& in);
absl::StatusOr<FetchOffsetsRequest> FromProto(const varve::v1::FetchOffsetsRequest& in);
absl::StatusOr<DescribeGroupRequest> FromProto(const varve::v1::DescribeGroupRequest& in);
absl::StatusOr<GroupSettingsRequest> FromProto(const varve::v1::GetGroupConfigRequest& in);
absl::StatusOr<GroupSettingsRequest> FromProto(const varve::v1::AlterGroupConfigRequest& in);

void WriteTopics(const std::vector<TopicPartitions>& in,
                 google::protobuf::RepeatedPtrField<varve::v1::TopicPartitions>* out);
void ToProto(const HeartbeatReply& in, varve::v1::HeartbeatReply* out);
void ToProto(const CommitOffsetsReply& in, varve::v1::CommitOffsetsReply* out);
void ToProto(const FetchOffsetsReply& in, varve::v1::FetchOffsetsReply* out);
void ToProto(const ListGroupsReply& in, varve::v1::ListGroupsReply* out);
void ToProto(const DescribeGroupReply& in, varve::v1::DescribeGroupReply* out);
void ToProto(const GroupSettingsReply& in, varve::v1::GetGroupConfigReply* out);
void ToProto(const GroupSettingsReply& in, varve::v1::AlterGroupConfigReply* out);

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_GRPC_CONVERT_CONVERT_GROUPS_H_
