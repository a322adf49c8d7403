#include "server/process/kafka_port.h"

#include <utility>
#include <vector>

#include "common/base/error.h"
#include "common/base/host_port.h"
#include "server/process/logging.h"
#include "server/process/protocol_port.h"

namespace varve::server {
namespace {

std::string AdvertisedKafkaAddress(const Config& config, int port) {
  if (const std::string& given = config.Text("kafka.advertise"); !given.empty()) return given;
  const std::string host = config.Address("kafka.address").host;
  if (!IsWildcard(host)) return FormatHostPort(host, port);
  if (config.Text("advertise").empty()) return "";
  return FormatHostPort(config.Address("advertise").host, port);
}

}  // namespace

absl::StatusOr<KafkaPort> OpenKafkaPort(const Config& config, Services services, size_t shards,
                                        const std::shared_ptr<ConnectionBudget>& budget,
                                        CertificateStore* tls, CertificateStore* external_tls) {
  KafkaPort port;
  // Clients reach a cluster's other brokers through the one that has the default port, and they
  // need every leader.
  const bool falls_back =
      !config.Text("peer.address").empty() && config.Text("kafka.advertise").empty();
  VARVE_ASSIGN_OR_RETURN(ProtocolPort inside,
                         BindProtocolPort(config, {"kafka", "Kafka", falls_back}, shards, budget));
  VARVE_ASSIGN_OR_RETURN(
      ProtocolPort outside,
      BindProtocolPort(config, {.name = "kafka", .title = "Kafka", .external = true}, shards,
                       budget));
  inside.server.tls = tls;
  outside.server.tls = external_tls;
  std::vector<kafka::ListenerPort> ports;
  if (inside.acceptor != nullptr) {
    port.address = inside.address;
    port.advertised = AdvertisedKafkaAddress(config, inside.acceptor->port());
    ports.push_back({std::move(inside.acceptor), std::move(inside.server), port.advertised});
  }
  if (outside.acceptor != nullptr) {
    const std::string& given = config.Text("external.kafka.advertise");
    port.external_address = outside.address;
    port.external_advertised = given.empty() ? outside.address : given;
    ports.push_back({std::move(outside.acceptor), std::move(outside.server),
                     port.external_advertised, /*external=*/true});
  }
  if (ports.empty()) return port;
  kafka::ListenerOptions options;
  options.handlers.session_lifetime = config.Number("kafka.reauthenticate_after");
  options.handlers.idle_timeout = config.Number("kafka.idle_timeout");
  options.handlers.report_ignored = [](const std::string& what) {
    Log(LogLevel::kWarn, "kafka", "a part of a request has no effect", {{"cause", what}});
  };
  port.listener = kafka::Listener::Start(std::move(ports), services, options);
  return port;
}

}  // namespace varve::server
