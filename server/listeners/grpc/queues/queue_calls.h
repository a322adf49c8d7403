// The unary methods of varve.v1.QueueService and QueueAdminService.
#ifndef VARVE_SERVER_LISTENERS_GRPC_QUEUES_QUEUE_CALLS_H_
#define VARVE_SERVER_LISTENERS_GRPC_QUEUES_QUEUE_CALLS_H_

#include <string_view>

#include "absl/status/statusor.h"
#include "server/listeners/grpc/queues/queue_call.h"
#include "varve/v1/queue.pb.h"

namespace varve::server {

class QueueMethods;

// Each checks a request and copies what it needs of it. Thread-safe.
absl::StatusOr<QueueWork> WorkOf(const varve::v1::CreateQueueRequest& request);
absl::StatusOr<QueueWork> WorkOf(const varve::v1::ListQueuesRequest& request);
absl::StatusOr<QueueWork> WorkOf(const varve::v1::DescribeQueueRequest& request);
absl::StatusOr<QueueWork> WorkOf(const varve::v1::DeleteQueueRequest& request);
absl::StatusOr<QueueWork> WorkOf(const varve::v1::PurgeQueueRequest& request);
absl::StatusOr<QueueWork> WorkOf(const varve::v1::PeekQueueRequest& request);
absl::StatusOr<QueueWork> WorkOf(const varve::v1::RedriveQueueRequest& request);
absl::StatusOr<QueueWork> WorkOf(const varve::v1::SendMessagesRequest& request);
absl::StatusOr<QueueWork> WorkOf(const varve::v1::ReceiveMessagesRequest& request);
absl::StatusOr<QueueWork> WorkOf(const varve::v1::SettleMessagesRequest& request);

void AddExchangeCalls(QueueMethods& methods);
void AddPolicyCalls(QueueMethods& methods);

// INVALID_QUEUE_NAME for an empty name, which only AMQP gives a meaning.
absl::Status RequireQueueName(std::string_view name);

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_GRPC_QUEUES_QUEUE_CALLS_H_
