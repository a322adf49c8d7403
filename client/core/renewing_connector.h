// Keeps the token of a client fresh.
#ifndef VARVE_CLIENT_CORE_RENEWING_CONNECTOR_H_
#define VARVE_CLIENT_CORE_RENEWING_CONNECTOR_H_

#include <memory>
#include "client/core/rpc.h"

namespace varve::client {

// Renews the token of `credentials` on a thread of its own. It then makes a call to each broker
// with an open stream, which renews the streams of that connection. Returns `transport` itself if
// the login is no token.
std::unique_ptr<RpcConnector> RenewingConnector(std::unique_ptr<RpcConnector> transport,
                                                std::shared_ptr<Credentials> credentials);

}  // namespace varve::client

#endif  // VARVE_CLIENT_CORE_RENEWING_CONNECTOR_H_
