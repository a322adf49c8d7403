// Maps the calls of a gRPC listener to the addresses of their clients.
#ifndef VARVE_SERVER_LISTENERS_GRPC_CLIENT_ADDRESS_H_
#define VARVE_SERVER_LISTENERS_GRPC_CLIENT_ADDRESS_H_

#include <set>
#include <string>
#include <string_view>

#include "common/base/host_port.h"

namespace varve::server {

class GrpcPort;
class OpenStreams;

// Converts ServerContext::peer() of a connection that is not relayed to the spelling of
// RemoteAddressOf. The host is empty if the peer is no TCP address.
HostPort AddressOfPeer(std::string_view peer);

// The host:port of each client with an open call, as AcceptedSocket::Traffic spells it. Streams
// count only `with_streams`.
std::set<std::string> BusyClients(const GrpcPort& port, OpenStreams& calls, bool with_streams);

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_GRPC_CLIENT_ADDRESS_H_
