#include "server/net/remote_address.h"

#include <arpa/inet.h>
#include <netinet/in.h>
#include <sys/socket.h>

#include <array>

namespace varve::server {

HostPort RemoteAddressOf(int socket) {
  sockaddr_storage storage{};
  socklen_t size = sizeof(storage);
  if (::getpeername(socket, reinterpret_cast<sockaddr*>(&storage), &size) != 0) return {};
  std::array<char, INET6_ADDRSTRLEN> text{};
  if (storage.ss_family == AF_INET) {
    const auto* address = reinterpret_cast<const sockaddr_in*>(&storage);
    ::inet_ntop(AF_INET, &address->sin_addr, text.data(), text.size());
    return {text.data(), ntohs(address->sin_port)};
  }
  if (storage.ss_family != AF_INET6) return {};
  const auto* address = reinterpret_cast<const sockaddr_in6*>(&storage);
  if (IN6_IS_ADDR_V4MAPPED(&address->sin6_addr))
    ::inet_ntop(AF_INET, &address->sin6_addr.s6_addr[12], text.data(), text.size());
  else
    ::inet_ntop(AF_INET6, &address->sin6_addr, text.data(), text.size());
  return {text.data(), ntohs(address->sin6_port)};
}

}  // namespace varve::server
