#include "server/listeners/kafka/replica_selector.h"

#include <algorithm>
#include "common/base/limits.h"
#include "server/api/feature_level.h"
#include "server/listeners/kafka/endpoints.h"

namespace varve::server::kafka {
namespace {

// A consumer that returns within this time and has read nothing could not use the follower. It
// exceeds the clients' request timeouts, and is below the five minutes after which they ask anyway.
constexpr Nanos kFailedRedirectWindow = 120 * kSecond;
// The leader then serves it for this long.
constexpr Nanos kStayWithLeader = 30 * kSecond;

}  // namespace

// Brokers below feature level 6 do not serve reads as followers.
void ReplicaSelector::Begin(const Call& call, const std::string& rack) {
  nearby_.clear();
  const Topology& topology = call.services().topology;
  if (rack.empty() || topology.FeatureLevel() < kFeatureLevel6) return;
  if (self_ == NodeId{}) self_ = topology.Cluster().self;
  const Endpoints endpoints(call);
  for (const auto& [node, endpoint] : endpoints.reachable())
    if (endpoint.rack == rack) nearby_.insert(node);
  // Only deleted and moved partitions can make the history this large.
  if (history_.size() > limits::kMaxPartitionsPerBroker) history_.clear();
}

ReplicaSelector::History& ReplicaSelector::HistoryOf(const FetchPartition& asked) {
  return history_[{asked.topic, asked.partition}];
}

bool ReplicaSelector::IsEligible(const PartitionRoute& route, NodeId node) const {
  return nearby_.contains(node) &&
         std::count(route.replicas.begin(), route.replicas.end(), node) > 0 &&
         std::count(route.lagging.begin(), route.lagging.end(), node) == 0;
}

ReplicaSelector::Choice ReplicaSelector::Choose(const Call& call, const FetchPartition& asked,
                                                bool names_epoch) {
  if (nearby_.empty()) return {};
  const auto route = call.services().topology.Route(asked.topic, asked.partition);
  if (!route || route->leader == NodeId{}) return {};
  if (route->leader != self_ && !IsEligible(*route, self_)) return {};
  History& history = HistoryOf(asked);
  if (nearby_.contains(self_)) {
    // A new leader must see the consumer once, or it would not announce its commits.
    const Term former = std::exchange(history.epoch, route->leader_epoch);
    const bool same_leader = names_epoch || former == Term{} || former == route->leader_epoch;
    return {same_leader && route->leader != self_ ? ReadSource::kAnyReplica : ReadSource::kLeader};
  }
  const MonoTime now = call.clock().Now();
  if (std::exchange(history.redirected_at, Offset(-1)) == asked.offset &&
      history.epoch == route->leader_epoch && now - history.redirected < kFailedRedirectWindow)
    history.stays_until = now + kStayWithLeader;
  if (now < history.stays_until) return {};
  for (const NodeId node : route->replicas)
    if (IsEligible(*route, node)) return {ReadSource::kRedirect, node};
  return {};
}

void ReplicaSelector::NoteRedirect(const Call& call, const FetchPartition& asked, Term epoch) {
  HistoryOf(asked) = {epoch, asked.offset, call.clock().Now(), MonoTime{}};
}

}  // namespace varve::server::kafka
