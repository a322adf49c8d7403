// The port rules that the Kafka and AMQP listeners share.
#ifndef VARVE_SERVER_PROCESS_PROTOCOL_PORT_H_
#define VARVE_SERVER_PROCESS_PROTOCOL_PORT_H_

#include <cstddef>
#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "server/config/config.h"
#include "server/net/acceptor.h"
#include "server/net/connection_budget.h"
#include "server/net/streams/stream_server.h"

namespace varve::server {

struct ProtocolPortRules {
  std::string name;   // "kafka": the setting is kafka.address.
  std::string title;  // "Kafka", for messages.
  // Whether the broker takes a free loopback port when the default port is taken.
  bool falls_back_to_free_port = false;
  bool external = false;  // The setting is external.kafka.address.
};

struct ProtocolPort {
  std::unique_ptr<Acceptor> acceptor;  // Null if the broker does not serve the protocol.
  std::string address;                 // Where it listens, with the actual port.
  StreamServerOptions server;          // With the name, the threads and the log filled in.
};

// Fails if a configured address cannot be bound. If the default address cannot, it logs a warning.
absl::StatusOr<ProtocolPort> BindProtocolPort(const Config& config, const ProtocolPortRules& rules,
                                              size_t shards,
                                              const std::shared_ptr<ConnectionBudget>& budget);

}  // namespace varve::server

#endif  // VARVE_SERVER_PROCESS_PROTOCOL_PORT_H_
