// Relay: ends TLS in front of code that reads its sockets itself, as gRPC and the HTTP port do.
#ifndef VARVE_SERVER_NET_TLS_RELAY_H_
#define VARVE_SERVER_NET_TLS_RELAY_H_

#include <atomic>
#include <chrono>
#include <cstddef>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "absl/status/statusor.h"
#include "common/base/host_port.h"
#include "server/net/listening_socket.h"
#include "server/net/tls/certificate_store.h"
#include "server/net/tls/handshake.h"
#include "server/net/tls/relay_meter.h"

namespace varve::server {

// A relayed connection uses the client's socket and both ends of a socket pair.
inline constexpr unsigned kDescriptorsPerRelayedConnection = 3;

struct RelayClient {
  HostPort address;
  bool tls = false;
  bool has_certificate = false;  // which the handshake has verified
  std::string certificate_user = {};
  // The name that getpeername reports on the library's socket, in Linux's abstract namespace. It
  // is random, so it never stands for another connection.
  std::string socket_name = {};
};

// A listener's side of one connection. The relay calls the virtual methods on one of its threads,
// and they must not block.
class RelayedConnection {
 public:
  // `wake` is the one that the relay passed to RelayOptions::connect.
  RelayedConnection(RelayClient client, std::function<void()> wake)
      : client_(std::move(client)), wake_(std::move(wake)) {}
  virtual ~RelayedConnection() = default;

  [[nodiscard]] const RelayClient& client() const { return client_; }

  // These are thread-safe. After Admit, neither Allowance nor the relay's timeout applies.
  void Admit() {
    if (!admitted_.exchange(true)) Wake();
  }
  [[nodiscard]] bool admitted() const { return admitted_.load(); }
  void Close() {
    if (!closed_.exchange(true)) Wake();
  }
  [[nodiscard]] bool closed() const { return closed_.load(); }
  // Makes the relay ask for the allowance again.
  void Wake() const { wake_(); }

  // How many more bytes the relay may read from a client that is not admitted.
  [[nodiscard]] virtual size_t Allowance() const = 0;
  // Takes those bytes, and returns what the library may have now. It is also called after Wake
  // and after OnReply.
  virtual RelayStep Pass(std::string_view bytes) = 0;
  // Sees what the library writes to a client that is not admitted.
  virtual void OnReply(std::string_view /*bytes*/) {}
  // Called once after Admit. Returns what Pass has kept.
  virtual std::string PassAll() { return {}; }
  // Whether a client that is not admitted can achieve nothing more. The relay then sends it the
  // Farewell and closes its connection, as it does after the timeout.
  [[nodiscard]] virtual bool Spent() const { return false; }
  [[nodiscard]] virtual std::string Farewell() const { return {}; }
  // Whether the bytes so far are enough to call Serve.
  [[nodiscard]] virtual bool ReadyToServe() const { return true; }
  // Gives the library its socket, which is non-blocking. Called at most once.
  virtual void Serve(UniqueFd socket) = 0;
  // The last call, whether or not Serve was called.
  virtual void OnEnd() {}

 private:
  const RelayClient client_;
  const std::function<void()> wake_;
  std::atomic<bool> admitted_{false};
  std::atomic<bool> closed_{false};
};

using RelayMeterFactory =
    std::function<std::unique_ptr<RelayMeter>(const RelayClient&, std::function<void()> wake)>;

struct RelayOptions {
  std::string name;                 // of the listener: "grpc"
  CertificateStore* tls = nullptr;  // null: every connection is plaintext
  TlsPort port = TlsPort::kGrpc;
  size_t threads = 1;
  // A connection that is not admitted within this time is closed.
  std::chrono::milliseconds timeout = kLoginTimeout;
  // Called after the handshake, or at once for plaintext, which the listener refuses or serves.
  std::function<std::shared_ptr<RelayedConnection>(RelayClient, std::function<void()> wake)>
      connect;
  RelayMeterFactory meter = {};  // null: connections are not metered
  // Closing a socket over unread bytes resets the connection, and the client may lose the last
  // answer. So the relay waits this long for the client to close first, but at most 10 s.
  std::chrono::milliseconds linger{1000};
};

// The library gets one end of a Unix socket pair, and the relay's threads copy between the other
// end and the client. So every listener has the same TLS, and the broker decides how much a client
// may send before its login. A direction holds at most 128 KiB that its receiver has not taken,
// or 16 KiB before the login, and an idle connection holds no buffer. Thread-safe.
class Relay {
 public:
  // Fails with OVERLOADED if there is no descriptor.
  static absl::StatusOr<std::unique_ptr<Relay>> Start(RelayOptions options);
  virtual ~Relay() = default;  // closes all connections

  // Takes over a socket from an Acceptor.
  virtual void Add(UniqueFd socket) = 0;
  // Waits until no connection is left, but no longer than `patience`.
  virtual void AwaitEmpty(std::chrono::nanoseconds patience) = 0;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_NET_TLS_RELAY_H_
