#include "server/listeners/grpc/client_address.h"

#include <memory>

#include "absl/strings/str_replace.h"
#include "common/base/text.h"
#include "server/listeners/grpc/grpc_port.h"
#include "server/listeners/grpc/open_streams.h"

namespace varve::server {

// gRPC writes "ipv4:10.0.0.1:4711" or "ipv6:%5B::1%5D:4711". A link-local host ends with its zone,
// as in "ipv6:%5Bfe80::1%252%5D:4711".
HostPort AddressOfPeer(std::string_view peer) {
  if (!peer.starts_with("ipv4:") && !peer.starts_with("ipv6:")) return {};
  peer.remove_prefix(peer.find(':') + 1);
  std::string address = absl::StrReplaceAll(ToAbsl(peer), {{"%5B", "["}, {"%5D", "]"}});
  if (const size_t zone = address.find('%'); zone != std::string::npos)
    address.erase(zone, address.find(']', zone) - zone);
  return ParseHostPort(address).value_or(HostPort{});
}

std::set<std::string> BusyClients(const GrpcPort& port, OpenStreams& calls, bool with_streams) {
  // The lock of `calls` delays every new call, so only the peers are collected under it.
  std::set<std::string> peers;
  calls.ForEach([&](const OpenStreams::Call& call, bool unary) {
    if (unary || with_streams) peers.insert(call.peer());
  });
  std::set<std::string> clients;
  for (const std::string& peer : peers) {
    const std::shared_ptr<GrpcConnection> relayed = port.Find(peer);
    const HostPort address = relayed != nullptr ? relayed->client().address : AddressOfPeer(peer);
    clients.insert(FormatHostPort(address.host, address.port));
  }
  return clients;
}

}  // namespace varve::server
