// The methods of varve.v1.QueueAdminService for exchanges, bindings and consumers.
#ifndef VARVE_SERVER_LISTENERS_GRPC_QUEUES_EXCHANGE_CALLS_H_
#define VARVE_SERVER_LISTENERS_GRPC_QUEUES_EXCHANGE_CALLS_H_

#include "server/listeners/grpc/queues/queue_methods.h"

namespace varve::server {

void AddExchangeCalls(QueueMethods& methods);

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_GRPC_QUEUES_EXCHANGE_CALLS_H_
