#include "server/process/amqp_port.h"

#include <utility>

#include "common/base/error.h"
#include "server/process/protocol_port.h"
#include "server/process/queue_logs.h"

namespace varve::server {

absl::StatusOr<AmqpPort> OpenAmqpPort(const Config& config, Services services, size_t shards,
                                      const std::shared_ptr<ConnectionBudget>& budget,
                                      CertificateStore* tls) {
  AmqpPort port;
  const bool in_cluster = !config.Text("peer.address").empty();
  VARVE_ASSIGN_OR_RETURN(ProtocolPort bound,
                         BindProtocolPort(config, {"amqp", "AMQP", in_cluster}, shards, budget));
  if (bound.acceptor == nullptr) return port;
  port.address = bound.address;
  bound.server.tls = tls;
  port.listener = amqp::Listener::Start(
      std::move(bound.acceptor), services, std::move(bound.server), MakeChannelErrorLog(),
      static_cast<size_t>(config.Number("amqp.max_message_bytes")));
  return port;
}

}  // namespace varve::server
