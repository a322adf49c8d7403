#include "server/kafka/endpoints.h"

#include <algorithm>
#include <charconv>
#include <string_view>

#include "absl/strings/escaping.h"

namespace varve::server::kafka {
namespace {

// The address was validated when it was configured.
Endpoint SplitEndpoint(std::string_view address) {
  const size_t colon = address.rfind(':');
  std::string_view host = address.substr(0, colon);
  if (host.starts_with('[') && host.ends_with(']')) host = host.substr(1, host.size() - 2);
  Endpoint endpoint{std::string(host), 0};
  std::from_chars(address.data() + (colon + 1), address.data() + address.size(), endpoint.port);
  return endpoint;
}

}  // namespace

Endpoints::Endpoints(const Call& call) : cluster_(call.services().topology.Cluster()) {
  for (const BrokerRoute& broker : cluster_.brokers) {
    const std::string& address =
        call.external() ? broker.external_kafka_address : broker.kafka_address;
    if (broker.live && !address.empty()) reachable_[broker.node] = SplitEndpoint(address);
  }
  reachable_[cluster_.self] = SplitEndpoint(call.advertised_address());
  for (const BrokerRoute& broker : cluster_.brokers)
    if (!broker.rack.empty() && reachable_.contains(broker.node))
      reachable_[broker.node].rack = broker.rack;
}

bool Endpoints::IsLive(NodeId node) const {
  return std::any_of(cluster_.brokers.begin(), cluster_.brokers.end(),
                     [&](const BrokerRoute& broker) { return broker.node == node && broker.live; });
}

int32_t Endpoints::controller_id() const {
  return BrokerId(reachable_.contains(cluster_.controller) ? cluster_.controller : cluster_.self);
}

std::string Endpoints::cluster_id() const {
  return absl::WebSafeBase64Escape(std::string(cluster_.id.bytes.begin(), cluster_.id.bytes.end()));
}

}  // namespace varve::server::kafka
