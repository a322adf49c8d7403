// ForwardingCluster: what a forwarded call knows of the cluster, and how it reaches a broker.
#ifndef VARVE_SERVER_LISTENERS_FORWARD_FORWARDING_CLUSTER_H_
#define VARVE_SERVER_LISTENERS_FORWARD_FORWARDING_CLUSTER_H_

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "common/base/types.h"
#include "server/api/gate.h"

namespace varve::server {

// What gRPC holds for one call between brokers, at either end.
inline constexpr size_t kForwardedCallBytes = 24 * 1024;

// The look-ups read this broker's copy of the metadata, which may lag. Thread-safe.
class ForwardingCluster {
 public:
  using Answered = std::function<void(absl::StatusOr<std::string>)>;

  virtual ~ForwardingCluster() = default;
  [[nodiscard]] virtual NodeId Self() const = 0;
  [[nodiscard]] virtual std::vector<NodeId> Brokers() const = 0;
  [[nodiscard]] virtual bool IsLive(NodeId node) const = 0;
  // Returns 0 for an unknown topic. It knows the internal topics too.
  [[nodiscard]] virtual uint32_t PartitionCount(std::string_view topic) const = 0;
  // The numbers of partitions that the topic has had, ending with the present one; none for an
  // unknown topic.
  [[nodiscard]] virtual std::vector<uint32_t> PartitionCounts(std::string_view topic) const = 0;
  // Both fail with LEADER_UNKNOWN. For an unknown partition, LeaderOf returns this broker, whose
  // service then words the error.
  [[nodiscard]] virtual absl::StatusOr<NodeId> LeaderOf(std::string_view topic,
                                                        uint32_t partition) const = 0;
  [[nodiscard]] virtual absl::StatusOr<NodeId> Controller() const = 0;

  // Has `node` run the method for `caller`, without forwarding it further. `done` runs once, within
  // the call or on any thread, by the caller's deadline and soon after its cancellation. An error
  // has the outcome NOT_APPLIED only if that is certain.
  virtual void Send(NodeId node, Rpc rpc, const RequestContext& caller, std::string request,
                    Answered done) = 0;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_FORWARD_FORWARDING_CLUSTER_H_
