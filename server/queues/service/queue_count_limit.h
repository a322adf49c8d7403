// RabbitMQ's limit max-queues of a virtual host.
#ifndef VARVE_SERVER_QUEUES_SERVICE_QUEUE_COUNT_LIMIT_H_
#define VARVE_SERVER_QUEUES_SERVICE_QUEUE_COUNT_LIMIT_H_

#include "server/queues/service/client_connection.h"

namespace varve::server::queueing {

// As SubmitDeclare, but QUEUE_LIMIT for a new queue if its virtual host has reached the limit. It
// counts the queues at their leaders, so simultaneous declarations can together pass the limit.
// Confined to its shard.
void SubmitWithinQueueLimit(const ScopeRef& scope, pb::QueueCommand declaration, CommandDone done);

}  // namespace varve::server::queueing

#endif  // VARVE_SERVER_QUEUES_SERVICE_QUEUE_COUNT_LIMIT_H_
