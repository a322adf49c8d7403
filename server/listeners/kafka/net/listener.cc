#include "server/listeners/kafka/net/listener.h"

#include <algorithm>
#include <cstdint>
#include <utility>

#include "common/base/error.h"
#include "server/listeners/kafka/net/connection.h"
#include "server/listeners/kafka/tls_advice.h"

namespace varve::server::kafka {
namespace {

class StreamListener final : public Listener {
 public:
  StreamListener(std::vector<ListenerPort> ports, Services services, const ListenerOptions& options)
      : shared_{options, std::make_shared<SessionShared>(AllApis(), services, RealClock(),
                                                         options.handlers)} {
    servers_.reserve(ports.size());
    for (ListenerPort& port : ports) servers_.push_back(Serve(std::move(port)));
  }

  const KafkaMetrics& metrics() const override { return shared_.sessions->metrics; }
  void Drain() override {
    for (const auto& server : servers_) server->Drain();
  }
  void Shutdown(Nanos grace) override {
    const MonoTime deadline = RealClock().Now() + grace;
    for (const auto& server : servers_) server->Shutdown(deadline - RealClock().Now());
  }

 private:
  std::unique_ptr<StreamServer> Serve(ListenerPort port) {
    const ListenerOptions& options = shared_.options;
    StreamServerOptions& server = port.server;
    server.tick =
        std::min(kSecond, std::min(options.handlers.idle_timeout, options.stall_timeout) / 2);
    server.explain_plaintext = AdviseTls;
    KafkaMetrics& counted = shared_.sessions->metrics;
    // The gauge is the sum over the ports. A server makes one such call at a time.
    server.on_connection_count = [&counted, last = int64_t{0}](size_t open) mutable {
      const auto now = static_cast<int64_t>(open);
      counted.connections += now - std::exchange(last, now);
    };
    server.on_failed = [&counted](const absl::Status& why) {
      (ReasonOf(why) == Reason::DEADLINE_EXCEEDED ? counted.closed_stalled : counted.closed_error)
          .Add();
    };
    return StreamServer::Start(std::move(port.acceptor), std::move(server),
                               [this, advertised = std::move(port.advertised_address),
                                external = port.external](AcceptedStream stream) {
                                 return std::make_shared<Connection>(std::move(stream), shared_,
                                                                     advertised, external);
                               });
  }

  ConnectionShared shared_;
  std::vector<std::unique_ptr<StreamServer>> servers_;
};

}  // namespace

std::unique_ptr<Listener> Listener::Start(std::vector<ListenerPort> ports, Services services,
                                          const ListenerOptions& options) {
  return std::make_unique<StreamListener>(std::move(ports), services, options);
}

}  // namespace varve::server::kafka
