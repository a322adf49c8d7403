#include "server/net/listening_socket.h"

#include <netdb.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cerrno>
#include <climits>
#include <cstring>
#include <memory>
#include <set>
#include <system_error>

#include "common/base/error.h"
#include "common/base/host_port.h"
#include "common/env/file_error.h"

namespace varve::server {
namespace {

absl::Status ListenError(const std::string& address, int error) {
  if (error == EADDRINUSE)
    return MakeError(Reason::ADDRESS_IN_USE, "cannot listen on ", address, ": already in use");
  const Reason reason = error == EACCES          ? Reason::PERMISSION_DENIED
                        : IsShortageErrno(error) ? Reason::OVERLOADED
                                                 : Reason::INVALID_CONFIG;
  return MakeError(reason, "cannot listen on ", address, ": ",
                   std::generic_category().message(error));
}

// Adds a socket for one resolved address, on `out->port`. Returns 0 or an errno.
int AddSocket(const addrinfo& resolved, ListeningSockets* out) {
  UniqueFd socket(::socket(resolved.ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));
  if (!socket.valid()) return errno;
  // Addresses are reused, ports are not: a second broker must not share the port unnoticed.
  const int yes = 1, no = 0;
  ::setsockopt(socket.get(), SOL_SOCKET, SO_REUSEADDR, &yes, sizeof(yes));
  const bool ipv6 = resolved.ai_family == AF_INET6;
  if (ipv6) ::setsockopt(socket.get(), IPPROTO_IPV6, IPV6_V6ONLY, &no, sizeof(no));
  sockaddr_storage address{};
  std::memcpy(&address, resolved.ai_addr, resolved.ai_addrlen);
  in_port_t& port = ipv6 ? reinterpret_cast<sockaddr_in6*>(&address)->sin6_port
                         : reinterpret_cast<sockaddr_in*>(&address)->sin_port;
  port = htons(static_cast<uint16_t>(out->port));
  auto* generic = reinterpret_cast<sockaddr*>(&address);
  socklen_t size = resolved.ai_addrlen;
  // The kernel cuts the backlog to net.core.somaxconn.
  if (::bind(socket.get(), generic, size) != 0 || ::listen(socket.get(), INT_MAX) != 0 ||
      ::getsockname(socket.get(), generic, &size) != 0)
    return errno;
  out->port = ntohs(port);
  out->sockets.push_back(std::move(socket));
  return 0;
}

}  // namespace

UniqueFd& UniqueFd::operator=(UniqueFd&& other) noexcept {
  const UniqueFd former(std::exchange(fd_, other.Release()));
  return *this;
}

UniqueFd::~UniqueFd() {
  if (fd_ >= 0) ::close(fd_);
}

absl::StatusOr<ListeningSockets> ListenOn(const std::string& host, int port) {
  const std::string address = FormatHostPort(host, port);
  addrinfo hints{};
  hints.ai_socktype = SOCK_STREAM;
  addrinfo* found = nullptr;
  if (const int error = ::getaddrinfo(host.c_str(), "0", &hints, &found); error != 0)
    return MakeError(Reason::INVALID_CONFIG, "cannot resolve ", address, ": ",
                     ::gai_strerror(error));
  const std::unique_ptr<addrinfo, decltype(&::freeaddrinfo)> owned(found, &::freeaddrinfo);
  ListeningSockets out{.port = port};
  std::set<std::string> seen;  // a hosts file may list an address twice
  int error = 0;
  for (const addrinfo* at = found; at != nullptr; at = at->ai_next) {
    if (!seen.emplace(reinterpret_cast<const char*>(at->ai_addr), at->ai_addrlen).second) continue;
    error = AddSocket(*at, &out);
    // A name may have addresses that this machine lacks, such as ::1 where IPv6 is off.
    if (error == 0 || error == EADDRNOTAVAIL || error == EAFNOSUPPORT) continue;
    // The free port of the first address is taken on this one.
    if (error == EADDRINUSE && port == 0 && !out.sockets.empty()) continue;
    return ListenError(address, error);
  }
  if (!out.sockets.empty()) return out;
  if (error == EAFNOSUPPORT && host == "::") return ListenOn("0.0.0.0", port);
  return ListenError(address, error);
}

absl::Status ProbeAddress(const std::string& host, int port) {
  return ListenOn(host, port).status();
}

}  // namespace varve::server
