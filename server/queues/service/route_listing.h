// Lists exchanges and bindings in pages, from this broker's copy of the routes.
#ifndef VARVE_SERVER_QUEUES_SERVICE_ROUTE_LISTING_H_
#define VARVE_SERVER_QUEUES_SERVICE_ROUTE_LISTING_H_

#include "server/queues/service/client_connection.h"

namespace varve::server::queueing {

// These run on the connection's shard, and call their reply once, perhaps within the call. They
// also work while @routes does not exist, and do not create it.

// Runs `done` when the backend's table has every change that was answered.
void WhenRoutesAreKnown(const ChannelScope& scope, StatusDone done);

void ListExchanges(const ScopeRef& scope, ListExchangesRequest request,
                   QueueReply<ListExchangesReply> reply);
void ListBindings(const ScopeRef& scope, ListBindingsRequest request,
                  QueueReply<ListBindingsReply> reply);

}  // namespace varve::server::queueing

#endif  // VARVE_SERVER_QUEUES_SERVICE_ROUTE_LISTING_H_
