// The connection of a client that sent plaintext to a port that requires TLS.
#ifndef VARVE_SERVER_NET_STREAMS_PLAINTEXT_REFUSAL_H_
#define VARVE_SERVER_NET_STREAMS_PLAINTEXT_REFUSAL_H_

#include <memory>

#include "server/net/streams/stream_server.h"

namespace varve::server {

// Passes the client's bytes to `explain` and sends what it returns, until it is done. The client
// gets 4 KiB of input and the time of a login for that. It never reaches the protocol's sessions.
std::shared_ptr<StreamConnection> NewPlaintextRefusal(AcceptedStream accepted,
                                                      PlaintextExplainer explain);

}  // namespace varve::server

#endif  // VARVE_SERVER_NET_STREAMS_PLAINTEXT_REFUSAL_H_
