#include "server/listeners/kafka/endpoints.h"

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

Endpoints::Endpoints(const Call& call)
    : cluster_(call.services().topology.Cluster()), now_(call.clock().Now()) {
  size_t live = 0;
  for (const BrokerRoute& broker : cluster_.brokers) {
    if (broker.live) ++live;
    const std::string& known =
        call.external() ? broker.external_kafka_address : broker.kafka_address;
    const std::string& address = broker.node == cluster_.self ? call.advertised_address() : known;
    if (address.empty()) continue;
    Endpoint& endpoint = (broker.live ? reachable_ : silent_)[broker.node];
    endpoint = SplitEndpoint(address);
    if (!broker.rack.empty()) endpoint.rack = broker.rack;
  }
  cut_off_ = 2 * live <= cluster_.brokers.size() && !IsLive(cluster_.controller);
  if (cut_off_) call.last_cut_off() = now_;
  last_cut_off_ = call.last_cut_off();
}

std::map<NodeId, Endpoint> Endpoints::Listed(bool needs_former_coordinators) const {
  std::map<NodeId, Endpoint> listed = reachable_;
  const MonoTime changed =
      std::max(cluster_.liveness_changed.value_or(last_cut_off_), last_cut_off_);
  const bool all = cut_off_ || (needs_former_coordinators && now_ - changed < kAllBrokersListedFor);
  for (const BrokerRoute& broker : cluster_.brokers) {
    const auto silent = silent_.find(broker.node);
    // The time of a broker that was never heard runs from this one's start.
    const bool recent = broker.lost_since &&
                        now_ - std::max(*broker.lost_since, last_cut_off_) < kSilentBrokerListedFor;
    if (silent != silent_.end() && (all || recent)) listed.insert(*silent);
  }
  return listed;
}

// The replicas that this broker hears would elect a leader if they did not have one.
bool Endpoints::MayMissLeaderAmong(const std::vector<int32_t>& replicas) const {
  size_t live = 0;
  for (const int32_t replica : replicas)
    if (IsLive(NodeId(static_cast<uint32_t>(replica)))) ++live;
  return live < replicas.size() && 2 * live > replicas.size();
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
