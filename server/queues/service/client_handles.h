// The QueueConnection and QueueChannel that a listener holds.
#ifndef VARVE_SERVER_QUEUES_SERVICE_CLIENT_HANDLES_H_
#define VARVE_SERVER_QUEUES_SERVICE_CLIENT_HANDLES_H_

#include <memory>

#include "server/queues/service/client_registry.h"

namespace varve::server::queueing {

// The handles post each call to the connection's shard. Thread-safe.
std::unique_ptr<QueueConnection> NewConnectionHandle(const Home& home, ClientRegistry& registry,
                                                     std::shared_ptr<ClientConnection> connection);

}  // namespace varve::server::queueing

#endif  // VARVE_SERVER_QUEUES_SERVICE_CLIENT_HANDLES_H_
