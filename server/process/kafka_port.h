// KafkaPort: opens the Kafka listener as the kafka.* and external.kafka.* settings say.
#ifndef VARVE_SERVER_PROCESS_KAFKA_PORT_H_
#define VARVE_SERVER_PROCESS_KAFKA_PORT_H_

#include <cstddef>
#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "server/api/services.h"
#include "server/config/config.h"
#include "server/listeners/kafka/net/listener.h"
#include "server/net/connection_budget.h"

namespace varve::server {

struct KafkaPort {
  std::unique_ptr<kafka::Listener> listener;  // Null if the broker does not serve Kafka.
  std::string address;                        // With the actual port; empty if the port is off.
  std::string advertised;                     // Empty: the address that each client dialled.
  std::string external_address;               // The same two for the external port.
  std::string external_advertised;
};

// Fails if a configured address cannot be bound. If the default address cannot, it logs a warning:
// a broker of a cluster then takes a free loopback port, and a lone broker does not serve Kafka.
absl::StatusOr<KafkaPort> OpenKafkaPort(const Config& config, Services services, size_t shards,
                                        const std::shared_ptr<ConnectionBudget>& budget,
                                        CertificateStore* tls, CertificateStore* external_tls);

}  // namespace varve::server

#endif  // VARVE_SERVER_PROCESS_KAFKA_PORT_H_
