// Lists the consumers of the whole cluster.
#ifndef VARVE_SERVER_QUEUES_SERVICE_CONSUMER_LISTING_H_
#define VARVE_SERVER_QUEUES_SERVICE_CONSUMER_LISTING_H_

#include "server/queues/service/client_connection.h"

namespace varve::server::queueing {

// Asks every broker for its consumers, and then the leaders for the names of their queues. It runs
// on the connection's shard, and calls its reply once, perhaps within the call.
void ListConsumers(const ScopeRef& scope, ListConsumersRequest request,
                   QueueReply<ListConsumersReply> reply);

}  // namespace varve::server::queueing

#endif  // VARVE_SERVER_QUEUES_SERVICE_CONSUMER_LISTING_H_
