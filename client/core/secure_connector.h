// The security rules around a transport.
#ifndef VARVE_CLIENT_CORE_SECURE_CONNECTOR_H_
#define VARVE_CLIENT_CORE_SECURE_CONNECTOR_H_

#include <memory>

#include "client/core/rpc.h"

namespace varve::client {

// Passes calls and streams on to `transport`, with these differences:
// - One that would expose the password fails without a connection.
// - One that cannot connect because of TLS fails with TLS_FAILED and the cause. Finding the cause
//   may delay the failure by kDiagnosisTimeout.
// - One that is refused for a password that has since been replaced fails with a retryable error.
std::unique_ptr<RpcConnector> SecureConnector(std::unique_ptr<RpcConnector> transport,
                                              std::shared_ptr<const Credentials> credentials);

}  // namespace varve::client

#endif  // VARVE_CLIENT_CORE_SECURE_CONNECTOR_H_
