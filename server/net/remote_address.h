// Where an accepted connection comes from.
#ifndef VARVE_SERVER_NET_REMOTE_ADDRESS_H_
#define VARVE_SERVER_NET_REMOTE_ADDRESS_H_

#include "common/base/host_port.h"

namespace varve::server {

// An IPv4-mapped IPv6 address is written as IPv4. The host is empty if the connection has broken.
HostPort RemoteAddressOf(int socket);

}  // namespace varve::server

#endif  // VARVE_SERVER_NET_REMOTE_ADDRESS_H_
