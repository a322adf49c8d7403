// Where the dead letters of queues go.
#ifndef VARVE_SERVER_QUEUES_SERVICE_DEAD_LETTER_LISTING_H_
#define VARVE_SERVER_QUEUES_SERVICE_DEAD_LETTER_LISTING_H_

#include <string>

#include "server/queues/core/queue_settings.h"
#include "server/queues/routes/router.h"
#include "server/queues/service/client_connection.h"

namespace varve::server::queueing {

struct DeadLetterRoute {
  routes::Targets certain;  // that every letter reaches, if they exist
  // Whether bindings of the exchange may also match a letter's own routing key or headers.
  bool depends_on_letter = false;
};
// `settings` must have a dead-letter exchange.
DeadLetterRoute RouteOfDeadLetters(const routes::RouteTable& table, const queues::VirtualHost& host,
                                   const queues::QueueSettings& settings);

// An operation like those of queue_operations.h. It works without @queues.
void ListDeadLetterSources(const ScopeRef& scope, std::string queue,
                           QueueReply<v1::ListDeadLetterSourcesReply> reply);

}  // namespace varve::server::queueing

#endif  // VARVE_SERVER_QUEUES_SERVICE_DEAD_LETTER_LISTING_H_
