// AmqpPort: opens the AMQP listener as amqp.address says.
#ifndef VARVE_SERVER_PROCESS_AMQP_PORT_H_
#define VARVE_SERVER_PROCESS_AMQP_PORT_H_

#include <cstddef>
#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "server/config/config.h"
#include "server/listeners/amqp/net/listener.h"
#include "server/net/connection_budget.h"

namespace varve::server {

struct AmqpPort {
  std::unique_ptr<amqp::Listener> listener;  // Null if the broker does not serve AMQP.
  std::string address;                       // Where it listens, with the actual port.
};

// Fails if a configured address cannot be bound. If the default address cannot, it logs a warning:
// a broker of a cluster then takes a free loopback port, and a lone broker does not serve AMQP.
// `tls` is null if TLS is off.
absl::StatusOr<AmqpPort> OpenAmqpPort(const Config& config, Services services, size_t shards,
                                      const std::shared_ptr<ConnectionBudget>& budget,
                                      CertificateStore* tls);

}  // namespace varve::server

#endif  // VARVE_SERVER_PROCESS_AMQP_PORT_H_
