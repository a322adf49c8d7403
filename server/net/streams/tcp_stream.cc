#include "server/net/streams/tcp_stream.h"

#include <linux/sockios.h>
#include <poll.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <asio/post.hpp>
#include <cerrno>
#include <tuple>
#include <utility>
#include <vector>

#include "common/base/error.h"
#include "common/base/host_port.h"

namespace varve::server {
namespace {

asio::ip::address WithoutV4Mapping(const asio::ip::address& address) {
  if (address.is_v6() && address.to_v6().is_v4_mapped())
    return asio::ip::make_address_v4(asio::ip::v4_mapped, address.to_v6());
  return address;
}

}  // namespace

absl::StatusOr<std::shared_ptr<TcpStream>> TcpStream::Adopt(asio::io_context& context,
                                                            int descriptor) {
  sockaddr_storage address{};
  socklen_t length = sizeof address;
  ::getsockname(descriptor, reinterpret_cast<sockaddr*>(&address), &length);
  asio::ip::tcp::socket socket(context);
  asio::error_code error;
  std::ignore = socket.assign(
      address.ss_family == AF_INET6 ? asio::ip::tcp::v6() : asio::ip::tcp::v4(), descriptor, error);
  if (!error) return std::make_shared<TcpStream>(std::move(socket));
  ::close(descriptor);
  return MakeError(Reason::OVERLOADED, "cannot watch the socket: ", error.message());
}

TcpStream::TcpStream(asio::ip::tcp::socket socket) : socket_(std::move(socket)) {
  asio::error_code ignored;  // If the client has gone already, the first read says so.
  const asio::ip::tcp::endpoint remote = socket_.remote_endpoint(ignored);
  const asio::ip::tcp::endpoint local = socket_.local_endpoint(ignored);
  const asio::ip::address client = WithoutV4Mapping(remote.address());
  peer_.host = client.to_string();
  peer_.address = FormatHostPort(peer_.host, remote.port());
  peer_.local_address = FormatHostPort(WithoutV4Mapping(local.address()).to_string(), local.port());
  peer_.loopback = client.is_loopback();
}

void TcpStream::Read(std::span<char> space, Done done) {
  socket_.async_read_some(asio::buffer(space.data(), space.size()),
                          [self = shared_from_this(), done = std::move(done)](
                              const asio::error_code& error, size_t bytes) mutable {
                            const WakeBatch batch(self->AfterReading(bytes));
                            if (!self->closed()) done(error ? size_t{0} : bytes);
                          });
}

WakeBatch::AtEnd TcpStream::AfterReading(size_t bytes) const {
  return borrows_ && bytes <= WakeBatch::kLargestReadBeforeBorrowing ? WakeBatch::AtEnd::kBorrow
                                                                     : WakeBatch::AtEnd::kWake;
}

void TcpStream::Write(std::span<const std::string_view> pieces, Done done) {
  pieces = pieces.first(std::min(pieces.size(), kMaxPiecesPerWrite));
  writing_ = true;
  if (may_write_ || dropped_) {
    std::vector<iovec> vectors;
    vectors.reserve(pieces.size());
    for (const std::string_view piece : pieces)
      vectors.push_back({const_cast<char*>(piece.data()), piece.size()});
    return WriteIfAllowed(std::move(vectors), std::move(done));
  }
  std::vector<asio::const_buffer> buffers;
  buffers.reserve(pieces.size());
  for (const std::string_view piece : pieces) buffers.emplace_back(piece.data(), piece.size());
  socket_.async_write_some(buffers, [self = shared_from_this(), done = std::move(done)](
                                        const asio::error_code& error, size_t bytes) mutable {
    self->writing_ = false;
    if (!self->closed()) done(error ? size_t{0} : bytes);
  });
}

// Asio would repeat a write that has waited without asking the guard.
void TcpStream::WriteIfAllowed(std::vector<iovec> pieces, Done done) {
  if (closed()) return;
  if (!dropped_ && !may_write_()) DropUnsent();
  msghdr message{};
  message.msg_iov = pieces.data();
  message.msg_iovlen = pieces.size();
  const ssize_t sent =
      dropped_ ? 0 : ::sendmsg(descriptor(), &message, MSG_DONTWAIT | MSG_NOSIGNAL);
  if (sent < 0 && (errno == EAGAIN || errno == EINTR))
    return socket_.async_wait(asio::socket_base::wait_write,
                              [self = shared_from_this(), pieces = std::move(pieces),
                               done = std::move(done)](const asio::error_code&) mutable {
                                self->WriteIfAllowed(std::move(pieces), std::move(done));
                              });
  Defer([this, bytes = static_cast<size_t>(std::max<ssize_t>(sent, 0)),
         done = std::move(done)]() mutable {
    writing_ = false;
    done(bytes);
  });
}

bool TcpStream::HasUnsentBytes() {
  int in_kernel = 0;
  ::ioctl(descriptor(), SIOCOUTQNSD, &in_kernel);
  return writing_ || dropped_ || in_kernel > 0;
}

bool TcpStream::HungUp() {
  pollfd watched{descriptor(), POLLRDHUP, 0};
  return ::poll(&watched, 1, 0) > 0;
}

void TcpStream::DropUnsent() {
  dropped_ = true;
  asio::error_code ignored;
  std::ignore = socket_.set_option(asio::socket_base::linger(true, 0), ignored);
}

void TcpStream::Close(std::string_view last_bytes) {
  if (closed()) return;
  if (!last_bytes.empty() && !writing_ && !dropped_)
    ::send(descriptor(), last_bytes.data(), last_bytes.size(), MSG_DONTWAIT | MSG_NOSIGNAL);
  // Closing a socket with unread input resets it, which can cost the client our last bytes.
  std::array<char, 16384> unread;
  ::recv(descriptor(), unread.data(), unread.size(), MSG_DONTWAIT);
  asio::error_code ignored;
  std::ignore = socket_.close(ignored);
}

void TcpStream::WhenReadable(absl::AnyInvocable<void()> then) {
  socket_.async_wait(
      asio::socket_base::wait_read,
      [self = shared_from_this(), then = std::move(then)](const asio::error_code&) mutable {
        if (!self->closed()) then();
      });
}

void TcpStream::Defer(absl::AnyInvocable<void()> then) {
  asio::post(socket_.get_executor(), [self = shared_from_this(), then = std::move(then)]() mutable {
    if (!self->closed()) then();
  });
}

}  // namespace varve::server
