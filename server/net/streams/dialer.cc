#include "server/net/streams/dialer.h"

#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#include <cerrno>
#include <cstring>
#include <system_error>
#include <thread>
#include <tuple>
#include <utility>

#include "common/base/error.h"
#include "server/net/listening_socket.h"

namespace varve::server {

Dialer::Dialer(std::shared_ptr<IoThread> thread, HostPort address, Done done)
    : thread_(std::move(thread)),
      address_(std::move(address)),
      done_(std::move(done)),
      socket_(thread_->context()) {}

absl::StatusOr<Dialer::Endpoints> Dialer::Resolve(const HostPort& address, int flags) {
  addrinfo hints{};
  hints.ai_flags = flags | AI_NUMERICSERV;
  hints.ai_socktype = SOCK_STREAM;
  addrinfo* found = nullptr;
  if (const int error =
          ::getaddrinfo(address.host.c_str(), StrCat(address.port).c_str(), &hints, &found))
    return MakeError(Reason::UNAVAILABLE, "cannot resolve ", address.host, ": ",
                     std::string_view(::gai_strerror(error)));
  Endpoints endpoints;
  for (const addrinfo* one = found; one != nullptr; one = one->ai_next)
    std::memcpy(endpoints.emplace_back().data(), one->ai_addr, one->ai_addrlen);
  ::freeaddrinfo(found);
  return endpoints;
}

// A lookup cannot be cancelled and may hang for many seconds. On a thread of its own it delays
// neither the connections to other brokers nor a shutdown.
void Dialer::Start() {
  if (auto numeric = Resolve(address_, AI_NUMERICHOST); numeric.ok())
    return OnResolved(std::move(numeric));
  try {
    std::thread([weak = weak_from_this(), thread = thread_, address = address_] {
      thread->Post([weak, endpoints = Resolve(address, 0)]() mutable {
        if (const auto self = weak.lock()) self->OnResolved(std::move(endpoints));
      });
    }).detach();
  } catch (const std::system_error& error) {
    OnResolved(MakeError(Reason::OVERLOADED, "cannot start a thread to resolve ", address_.host,
                         ": ", error.code().message()));
  }
}

void Dialer::OnResolved(absl::StatusOr<Endpoints> endpoints) {
  if (!done_) return;
  if (!endpoints.ok()) return std::exchange(done_, nullptr)(endpoints.status(), false);
  untried_ = *std::move(endpoints);
  ConnectNext();
}

void Dialer::ConnectNext() {
  const asio::ip::tcp::endpoint endpoint = untried_.front();
  untried_.pop_front();
  // Asio would open the socket without close-on-exec.
  UniqueFd socket(
      ::socket(endpoint.protocol().family(), SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));
  if (!socket.valid()) return OnConnected({errno, asio::error::get_system_category()});
  const int yes = 1;
  ::setsockopt(socket.get(), IPPROTO_TCP, TCP_NODELAY, &yes, sizeof yes);
  // The local port must not keep a restarting broker on this host from binding it.
  ::setsockopt(socket.get(), SOL_SOCKET, SO_REUSEADDR, &yes, sizeof yes);
  asio::error_code error;
  std::ignore = socket_.assign(endpoint.protocol(), socket.get(), error);
  if (error) return OnConnected(error);
  socket.Release();
  socket_.async_connect(endpoint, [self = shared_from_this()](const asio::error_code& result) {
    self->OnConnected(result);
  });
}

void Dialer::OnConnected(const asio::error_code& error) {
  if (!done_) return;
  if (!error)
    return std::exchange(done_, nullptr)(std::make_shared<TcpStream>(std::move(socket_)), false);
  asio::error_code ignored;
  std::ignore = socket_.close(ignored);
  if (!untried_.empty()) return ConnectNext();
  std::exchange(done_, nullptr)(
      MakeError(Reason::UNAVAILABLE, "cannot connect to ",
                FormatHostPort(address_.host, address_.port), ": ", error.message()),
      error == asio::error::connection_refused);
}

void Dialer::Cancel() {
  done_ = nullptr;
  asio::error_code ignored;
  std::ignore = socket_.close(ignored);
}

}  // namespace varve::server
