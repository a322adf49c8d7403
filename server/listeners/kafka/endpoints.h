// Endpoints: the brokers as Kafka clients see them.
#ifndef VARVE_SERVER_LISTENERS_KAFKA_ENDPOINTS_H_
#define VARVE_SERVER_LISTENERS_KAFKA_ENDPOINTS_H_

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "server/api/topology.h"
#include "server/listeners/kafka/call.h"

namespace varve::server::kafka {

struct Endpoint {
  std::string host;  // An IPv6 address has no brackets.
  int32_t port = 0;
  std::optional<std::string> rack = {};
};

// How long Metadata goes on listing a silent broker. sarama reads from a follower, and admin
// clients ask a broker for its groups, for as long as it is listed. With the time that it takes to
// notice the silence, this is about Kafka's broker.session.timeout.ms.
inline constexpr Nanos kSilentBrokerListedFor = 6 * kSecond;
// How long after a broker has come or gone Metadata lists every broker to a transactional producer
// of librdkafka. That library destroys its handle of a broker that is not listed, and a
// TxnOffsetCommit that waits for that handle never looks for a new coordinator.
inline constexpr Nanos kAllBrokersListedFor = 30 * kSecond;

// A snapshot of the cluster for one response. Not thread-safe.
class Endpoints {
 public:
  explicit Endpoints(const Call& call);

  // The live brokers that have the Kafka listener through which the client came, with their
  // addresses for that listener. This broker is always among them.
  [[nodiscard]] const std::map<NodeId, Endpoint>& reachable() const { return reachable_; }
  // Those, and the brokers that have recently gone silent without announcing their stop. A client
  // that `needs_former_coordinators` gets all brokers for a while.
  [[nodiscard]] std::map<NodeId, Endpoint> Listed(bool needs_former_coordinators) const;
  // The other brokers that have this listener.
  [[nodiscard]] const std::map<NodeId, Endpoint>& silent() const { return silent_; }
  [[nodiscard]] bool IsLive(NodeId node) const;
  // Whether this broker hears neither the controller nor a majority of the brokers.
  [[nodiscard]] bool cut_off() const { return cut_off_; }
  // Whether a partition without a known leader probably has one that this broker does not hear.
  [[nodiscard]] bool MayMissLeaderAmong(const std::vector<int32_t>& replicas) const;
  // The controller if clients can reach it, otherwise this broker.
  [[nodiscard]] int32_t controller_id() const;
  // In Kafka's notation: 22 characters of URL-safe base64.
  [[nodiscard]] std::string cluster_id() const;

 private:
  ClusterRoutes cluster_;
  std::map<NodeId, Endpoint> reachable_;
  std::map<NodeId, Endpoint> silent_;
  bool cut_off_ = false;
  MonoTime now_;
  MonoTime last_cut_off_;
};

// Kafka's broker id for a node; -1 for none.
inline int32_t BrokerId(NodeId node) {
  return node == NodeId{} ? -1 : static_cast<int32_t>(node.value());
}

}  // namespace varve::server::kafka

#endif  // VARVE_SERVER_LISTENERS_KAFKA_ENDPOINTS_H_
