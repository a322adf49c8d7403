// Listener: serves the Kafka protocol on the main and the external TCP port.
#ifndef VARVE_SERVER_LISTENERS_KAFKA_NET_LISTENER_H_
#define VARVE_SERVER_LISTENERS_KAFKA_NET_LISTENER_H_

#include <cstddef>
#include <memory>
#include <string>
#include <vector>

#include "common/base/limits.h"
#include "common/env/clock.h"
#include "server/api/kafka_metrics.h"
#include "server/api/services.h"
#include "server/listeners/kafka/handler_options.h"
#include "server/net/acceptor.h"
#include "server/net/streams/stream_server.h"

namespace varve::server::kafka {

struct ListenerPort {
  std::unique_ptr<Acceptor> acceptor;
  StreamServerOptions server;
  // The host:port that clients are told. If empty, it is the address that each client dialled.
  std::string advertised_address;
  // Whether its clients are told the external addresses of the other brokers.
  bool external = false;
};

struct ListenerOptions {
  HandlerOptions handlers;
  // A client must send a whole request within this time, and must not stop reading for longer.
  Nanos stall_timeout = 60 * kSecond;
};

// Each connection belongs to one of the listener's threads, which reads, decodes, runs the
// handlers and writes. Call the methods from one thread at a time.
class Listener {
 public:
  // The ports share the metrics and the memory limits. The services must outlive the listener.
  static std::unique_ptr<Listener> Start(std::vector<ListenerPort> ports, Services services,
                                         const ListenerOptions& options);
  virtual ~Listener() = default;  // As Shutdown(0).

  [[nodiscard]] virtual const KafkaMetrics& metrics() const = 0;
  // Stops accepting and reading, and ends long polls. Each connection closes when its requests are
  // answered.
  virtual void Drain() = 0;
  // Waits up to `grace` for a drain to end, then closes what is left and joins the threads.
  virtual void Shutdown(Nanos grace) = 0;
};

}  // namespace varve::server::kafka

#endif  // VARVE_SERVER_LISTENERS_KAFKA_NET_LISTENER_H_
