// Dialer: opens one TCP connection to a host:port. Only this folder may include it.
#ifndef VARVE_SERVER_NET_STREAMS_DIALER_H_
#define VARVE_SERVER_NET_STREAMS_DIALER_H_

#include <asio/ip/tcp.hpp>
#include <deque>
#include <memory>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "common/base/host_port.h"
#include "server/net/streams/io_thread.h"
#include "server/net/streams/tcp_stream.h"

namespace varve::server {

// Tries the host's addresses in turn. It has no timeout of its own. Use it on its thread only.
class Dialer : public std::enable_shared_from_this<Dialer> {
 public:
  // `refused`: the last address answered that nothing listens there.
  using Done =
      absl::AnyInvocable<void(absl::StatusOr<std::shared_ptr<TcpStream>> stream, bool refused)>;

  Dialer(std::shared_ptr<IoThread> thread, HostPort address, Done done);

  // `done` may be called before this returns.
  void Start();
  // Drops `done` without calling it.
  void Cancel();

 private:
  using Endpoints = std::deque<asio::ip::tcp::endpoint>;

  static absl::StatusOr<Endpoints> Resolve(const HostPort& address, int flags);
  void OnResolved(absl::StatusOr<Endpoints> endpoints);
  void ConnectNext();
  void OnConnected(const asio::error_code& error);

  const std::shared_ptr<IoThread> thread_;
  const HostPort address_;
  Done done_;
  Endpoints untried_;
  asio::ip::tcp::socket socket_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_NET_STREAMS_DIALER_H_
