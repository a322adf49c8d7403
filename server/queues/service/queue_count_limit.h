// RabbitMQ's limit max-queues of a virtual host.
#ifndef VARVE_SERVER_QUEUES_SERVICE_QUEUE_COUNT_LIMIT_H_
#define VARVE_SERVER_QUEUES_SERVICE_QUEUE_COUNT_LIMIT_H_

#include <string>

#include "server/queues/service/client_connection.h"

namespace varve::server::queueing {

// As SubmitDeclare, but QUEUE_LIMIT for a new queue if its virtual host has reached the limit. It
// counts the queues at their leaders, so simultaneous declarations can together pass the limit.
// Confined to its shard.
void SubmitWithinQueueLimit(const ScopeRef& scope, pb::QueueCommand declaration, CommandDone done);

// QUEUE_LIMIT if a new x-delayed-message exchange, given by its stored name, would let its virtual
// host have too many delay queues. Each such exchange counts as having one, so no publish needs a
// check. The routes must be known. Confined to its shard.
void CheckDelayQueueLimit(const ScopeRef& scope, const std::string& exchange, StatusDone done);

}  // namespace varve::server::queueing

#endif  // VARVE_SERVER_QUEUES_SERVICE_QUEUE_COUNT_LIMIT_H_
