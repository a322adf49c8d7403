#include "server/net/end_output.h"

#include <fcntl.h>
#include <sys/socket.h>

#include "server/net/listening_socket.h"

namespace varve::server {

void EndOutputOf(const AcceptedSocket& socket) {
  if (SocketInode(socket.descriptor) != socket.inode) return;
  // The copy cannot turn into another connection between the check and the shutdown.
  const UniqueFd copy(::fcntl(socket.descriptor, F_DUPFD_CLOEXEC, 0));
  if (copy.valid() && SocketInode(copy.get()) == socket.inode) ::shutdown(copy.get(), SHUT_WR);
}

}  // namespace varve::server
