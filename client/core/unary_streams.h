// ProduceStream and Subscribe, carried by unary calls, because brokers forward only those.
#ifndef VARVE_CLIENT_CORE_UNARY_STREAMS_H_
#define VARVE_CLIENT_CORE_UNARY_STREAMS_H_

#include <memory>
#include <string>

#include "client/core/rpc.h"

namespace varve::client {

class ClientCore;

// The stream runs on the executor, and has one call to `address` in flight at a time. Returns null
// for any other method.
std::shared_ptr<RpcStream> OpenUnaryStream(ClientCore& core, const std::string& address,
                                           const std::string& method,
                                           const std::shared_ptr<RpcStreamListener>& listener);

}  // namespace varve::client

#endif  // VARVE_CLIENT_CORE_UNARY_STREAMS_H_
