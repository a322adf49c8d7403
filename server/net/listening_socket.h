// Listening TCP sockets for an address given as text.
#ifndef VARVE_SERVER_NET_LISTENING_SOCKET_H_
#define VARVE_SERVER_NET_LISTENING_SOCKET_H_

#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"

namespace varve::server {

// Owns a file descriptor, or none.
class UniqueFd {
 public:
  explicit UniqueFd(int fd = -1) : fd_(fd) {}
  UniqueFd(UniqueFd&& other) noexcept : fd_(other.Release()) {}
  UniqueFd& operator=(UniqueFd&& other) noexcept;
  ~UniqueFd();
  [[nodiscard]] int get() const { return fd_; }
  [[nodiscard]] bool valid() const { return fd_ >= 0; }
  int Release() { return std::exchange(fd_, -1); }

 private:
  int fd_;
};

struct ListeningSockets {
  std::vector<UniqueFd> sockets;  // non-blocking; one for each address of the host
  int port = 0;
};

// Fails with ADDRESS_IN_USE, PERMISSION_DENIED, OVERLOADED (no descriptor or memory), or
// INVALID_CONFIG for an address that this machine does not have. Port 0 takes a free one.
absl::StatusOr<ListeningSockets> ListenOn(const std::string& host, int port);

// Whether ListenOn would work right now. For ports that open late and should fail early.
absl::Status ProbeAddress(const std::string& host, int port);

}  // namespace varve::server

#endif  // VARVE_SERVER_NET_LISTENING_SOCKET_H_
