// Acceptor: listens on one address and hands accepted TCP connections to a protocol's listener.
#ifndef VARVE_SERVER_NET_ACCEPTOR_H_
#define VARVE_SERVER_NET_ACCEPTOR_H_

#include <chrono>
#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "server/net/connection_budget.h"

namespace varve::server {

inline constexpr size_t kMaxOpeningBytes = 24 << 10;  // the head of an HTTP request with a token

struct AcceptorOptions {
  std::string name;     // of the listener in health checks and metrics: "grpc"
  std::string address;  // host:port; port 0 takes a free one
  // Several listeners may share one. Null gives the listener a budget of its own.
  std::shared_ptr<ConnectionBudget> budget;
  // Whether the bytes that have arrived are enough to hand the connection over; kMaxOpeningBytes
  // always are. Null: one byte is. Until then the connection counts as silent.
  std::function<bool(std::string_view bytes)> is_opening;
  // A connection that is silent for this long after it was accepted is closed.
  std::chrono::milliseconds opening_timeout{10'000};
  // A connection breaks when bytes sent on it stay unacknowledged for this long (TCP_USER_TIMEOUT).
  // Zero keeps the system's behaviour.
  std::chrono::milliseconds unacknowledged_timeout{0};
  // After this much silence, TCP probes the client's host every 5 s (SO_KEEPALIVE), and gives up
  // after a minute without an answer. Zero sends no probes.
  std::chrono::seconds probe_after{0};
  // Holds one descriptor back, so that a health check is answered when the process has no other.
  bool keep_spare_descriptor = false;
  // For a port whose connections are short: when the budget is used up, a new one replaces one
  // that has finished, or else the oldest, which has probably stalled.
  bool replace_oldest = false;
};

// Every port of the broker accepts through this class, on a thread that the acceptor owns.
//
// The client speaks first in all of the broker's protocols, so a connection is handed over only
// when its opening has arrived. When the budget is used up, a new connection replaces the oldest
// silent one; if there is none, the new connection is closed. A shortage of descriptors or memory
// is reported through the budget and retried until it has passed.
//
// `0.0.0.0` is IPv4 only, `[::]` is both families, and a name is every local address that it
// resolves to. Call Start and Stop from one thread at a time.
class Acceptor {
 public:
  // Owns `socket` (non-blocking, close-on-exec, TCP_NODELAY) from then on. Closing that descriptor
  // returns the connection to the budget. Runs on the acceptor's thread and must not block.
  using Handler = std::function<void(int socket)>;

  // Binds and listens; connections wait in the kernel until Start. Fails as ListenOn does.
  static absl::StatusOr<std::unique_ptr<Acceptor>> Listen(AcceptorOptions options);
  virtual ~Acceptor() = default;  // stops

  [[nodiscard]] virtual int port() const = 0;
  virtual void Start(Handler handler) = 0;
  // Closes the port and the connections that were not handed over. The handler is not running and
  // is not called again when this returns. Idempotent.
  virtual void Stop() = 0;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_NET_ACCEPTOR_H_
