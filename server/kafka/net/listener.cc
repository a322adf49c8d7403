#include "server/kafka/net/listener.h"

#include <algorithm>
#include <cstdint>
#include <utility>

#include "common/base/error.h"
#include "server/kafka/net/connection.h"
#include "server/kafka/tls_advice.h"

namespace varve::server::kafka {
namespace {

class StreamListener final : public Listener {
 public:
  StreamListener(std::unique_ptr<Acceptor> acceptor, Services services, ListenerOptions options)
      : shared_{options, std::make_shared<SessionShared>(AllApis(), services, RealClock(),
                                                         options.handlers)} {
    StreamServerOptions server = std::move(options.server);
    server.tick = std::min(kSecond, std::min(options.idle_timeout, options.stall_timeout) / 2);
    server.explain_plaintext = AdviseTls;
    KafkaMetrics& counted = shared_.sessions->metrics;
    server.on_connection_count = [&counted](size_t open) {
      counted.connections = static_cast<int64_t>(open);
    };
    server.on_failed = [&counted](const absl::Status& why) {
      (ReasonOf(why) == Reason::DEADLINE_EXCEEDED ? counted.closed_stalled : counted.closed_error)
          .Add();
    };
    server_ =
        StreamServer::Start(std::move(acceptor), std::move(server), [this](AcceptedStream stream) {
          return std::make_shared<Connection>(std::move(stream), shared_);
        });
  }

  const KafkaMetrics& metrics() const override { return shared_.sessions->metrics; }
  void Drain() override { server_->Drain(); }
  void Shutdown(Nanos grace) override { server_->Shutdown(grace); }

 private:
  ConnectionShared shared_;
  std::unique_ptr<StreamServer> server_;
};

}  // namespace

std::unique_ptr<Listener> Listener::Start(std::unique_ptr<Acceptor> acceptor, Services services,
                                          ListenerOptions options) {
  return std::make_unique<StreamListener>(std::move(acceptor), services, std::move(options));
}

}  // namespace varve::server::kafka
