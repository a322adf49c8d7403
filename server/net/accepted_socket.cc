#include "server/net/accepted_socket.h"

#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>
#include <sys/stat.h>

#include <array>

#include "server/net/listening_socket.h"
#include "server/net/remote_address.h"

namespace varve::server {
namespace {

// The start of Linux's tcp_info. The C library's copy ends before these fields, and its header
// conflicts with the kernel's.
struct TcpByteCounts {
  std::array<char, 120> earlier_fields;
  uint64_t bytes_acked;
  uint64_t bytes_received;
  uint32_t segments_out, segments_in, unsent_bytes, min_rtt, data_segments_in, data_segments_out;
};

}  // namespace

uint64_t SocketInode(int descriptor) {
  struct stat info {};
  if (::fstatat(descriptor, "", &info, AT_EMPTY_PATH) != 0 || !S_ISSOCK(info.st_mode)) return 0;
  return info.st_ino;
}

std::optional<AcceptedSocket::Traffic> AcceptedSocket::ReadTraffic() const {
  const HostPort client = RemoteAddressOf(descriptor);
  if (client.host.empty()) return std::nullopt;
  TcpByteCounts counts{};
  socklen_t size = sizeof(counts);
  ::getsockopt(descriptor, IPPROTO_TCP, TCP_INFO, &counts, &size);
  if (SocketInode(descriptor) != inode) return std::nullopt;
  return Traffic{FormatHostPort(client.host, client.port),
                 counts.bytes_received,
                 counts.bytes_acked,
                 counts.data_segments_in,
                 counts.data_segments_out,
                 counts.unsent_bytes,
                 counts.segments_in};
}

bool AcceptedSocket::Reset() const {
  if (SocketInode(descriptor) != inode) return false;
  // The copy cannot turn into another connection between the check and the reset.
  const UniqueFd copy(::fcntl(descriptor, F_DUPFD_CLOEXEC, 0));
  if (!copy.valid() || SocketInode(copy.get()) != inode) return false;
  // Unlike a shutdown, connect(2) with AF_UNSPEC does not wait behind bytes that nobody reads.
  sockaddr nowhere{};
  nowhere.sa_family = AF_UNSPEC;
  return ::connect(copy.get(), &nowhere, sizeof(nowhere)) == 0 ||
         ::shutdown(copy.get(), SHUT_RDWR) == 0;
}

}  // namespace varve::server
