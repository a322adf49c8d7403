// Conversions between the messages of varve.v1.QueueService and those of the queue service.
#ifndef VARVE_SERVER_LISTENERS_GRPC_QUEUES_QUEUE_CONVERT_H_
#define VARVE_SERVER_LISTENERS_GRPC_QUEUES_QUEUE_CONVERT_H_

#include <span>
#include <vector>

#include "absl/status/statusor.h"
#include "common/base/error.h"
#include "server/api/queue_requests.h"
#include "varve/v1/queue.pb.h"
#include "varve/v1/queue_admin.pb.h"

namespace varve::server {

// INVALID_QUEUE_ARGUMENT for a name that AMQP cannot carry, or for values that nest too deeply.
absl::StatusOr<state::v1::QueueDefinition> DefinitionFromProto(
    const varve::v1::CreateQueueRequest& request);
// The same checks for other arguments, with `reason` as the error.
absl::Status ArgumentsFromProto(
    const google::protobuf::Map<std::string, varve::v1::QueueValue>& fields, Reason reason,
    state::v1::FieldTable* out);
void ArgumentsToProto(const state::v1::FieldTable& table,
                      google::protobuf::Map<std::string, varve::v1::QueueValue>* out);
// Mandatory publishes. INVALID_MESSAGE and MESSAGE_TOO_LARGE name the message and the property.
absl::StatusOr<std::vector<PublishRequest>> PublishesFromProto(
    const varve::v1::SendMessagesRequest& request);

// INVALID_POLICY for anything that makes the policy invalid.
absl::StatusOr<state::v1::QueuePolicy> PolicyFromProto(const varve::v1::SetPolicyRequest& request);
void PolicyToProto(const state::v1::QueuePolicy& policy, varve::v1::Policy* out);

void QueueToProto(const state::v1::QueueInfo& info, varve::v1::Queue* out);
void DescriptionToProto(const DescribeQueueReply& reply, varve::v1::DescribeQueueReply* out);
// Takes the body, and leaves the receipt empty.
void DeliveryToProto(ChannelDelivery& delivery, varve::v1::QueueDelivery* out);
void ResultsToProto(std::span<const absl::Status> results,
                    google::protobuf::RepeatedPtrField<varve::v1::QueueResult>* out);

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_GRPC_QUEUES_QUEUE_CONVERT_H_
