#include "common/env/reserved_port.h"

#include <arpa/inet.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <utility>

#include "common/base/error.h"

namespace varve {

absl::StatusOr<ReservedPort> ReservedPort::Take() {
  ReservedPort port(::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));
  // Brokers set the same option, without which they could not share the port with this socket.
  const int yes = 1;
  sockaddr_in address{};
  address.sin_family = AF_INET;
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  socklen_t size = sizeof(address);
  auto* generic = reinterpret_cast<sockaddr*>(&address);
  if (port.descriptor_ < 0 ||
      ::setsockopt(port.descriptor_, SOL_SOCKET, SO_REUSEADDR, &yes, sizeof(yes)) != 0 ||
      ::bind(port.descriptor_, generic, size) != 0 ||
      ::getsockname(port.descriptor_, generic, &size) != 0)
    return MakeError(Reason::INVALID_CONFIG,
                     "no port of 127.0.0.1 for a broker: ", std::strerror(errno));
  port.number_ = ntohs(address.sin_port);
  return port;
}

ReservedPort::ReservedPort(ReservedPort&& other) noexcept
    : descriptor_(std::exchange(other.descriptor_, -1)), number_(other.number_) {}

ReservedPort::~ReservedPort() {
  if (descriptor_ >= 0) ::close(descriptor_);
}

}  // namespace varve
