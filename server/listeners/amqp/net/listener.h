// Listener: serves AMQP 0-9-1 on a TCP port.
#ifndef VARVE_SERVER_LISTENERS_AMQP_NET_LISTENER_H_
#define VARVE_SERVER_LISTENERS_AMQP_NET_LISTENER_H_

#include <memory>

#include "common/env/clock.h"
#include "server/api/amqp_metrics.h"
#include "server/api/services.h"
#include "server/listeners/amqp/channel_error.h"
#include "server/net/acceptor.h"
#include "server/net/streams/stream_server.h"

namespace varve::server::amqp {

// Each connection belongs to one of the listener's threads, which reads, decodes, encodes and
// writes. Call the methods from one thread at a time.
class Listener {
 public:
  // Serves the connections of `acceptor`. The services must include the queue service, and must
  // outlive the listener. The listener sets the tick and the metric callbacks of `options`.
  static std::unique_ptr<Listener> Start(std::unique_ptr<Acceptor> acceptor, Services services,
                                         StreamServerOptions options, ChannelErrorReporter report,
                                         size_t max_body_bytes);
  virtual ~Listener() = default;  // As Shutdown(0).

  [[nodiscard]] virtual const AmqpMetrics& metrics() const = 0;
  // Stops accepting. Each connection completes the work that it has received, confirms its
  // publishes, and closes with CONNECTION_FORCED.
  virtual void Drain() = 0;
  // Waits up to `grace` for a drain to end, then closes what is left and joins the threads.
  virtual void Shutdown(Nanos grace) = 0;
};

}  // namespace varve::server::amqp

#endif  // VARVE_SERVER_LISTENERS_AMQP_NET_LISTENER_H_
