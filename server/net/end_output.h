// Closes a connection in order, although another part of the process owns its descriptor.
#ifndef VARVE_SERVER_NET_END_OUTPUT_H_
#define VARVE_SERVER_NET_END_OUTPUT_H_

#include "server/net/accepted_socket.h"

namespace varve::server {

// The client reads what has been written, and then the end. Later writes of the owner fail.
// Nothing happens if the connection has ended. Thread-safe.
void EndOutputOf(const AcceptedSocket& socket);

}  // namespace varve::server

#endif  // VARVE_SERVER_NET_END_OUTPUT_H_
