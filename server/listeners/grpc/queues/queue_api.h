// Translates the calls of QueueService and QueueAdminService into operations of the queue service.
#ifndef VARVE_SERVER_LISTENERS_GRPC_QUEUES_QUEUE_API_H_
#define VARVE_SERVER_LISTENERS_GRPC_QUEUES_QUEUE_API_H_

#include <memory>

#include "server/listeners/grpc/call_context.h"
#include "server/listeners/grpc/raw_service.h"

namespace varve::server {

class QueueService;

// `parts` and `queues` must outlive the result, which must outlive the server.
std::unique_ptr<RawService> NewQueueApi(const DoorParts& parts, QueueService& queues);

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_GRPC_QUEUES_QUEUE_API_H_
