// Closes a connection in order, although another part of the process owns its descriptor.
#ifndef VARVE_SERVER_NET_END_INPUT_H_
#define VARVE_SERVER_NET_END_INPUT_H_

#include "server/net/accepted_socket.h"

namespace varve::server {

// The owner reads the end of the input, as if the client had closed its side. It can still write.
// Nothing happens if the connection has ended. Thread-safe.
void EndInputOf(const AcceptedSocket& socket);

}  // namespace varve::server

#endif  // VARVE_SERVER_NET_END_INPUT_H_
