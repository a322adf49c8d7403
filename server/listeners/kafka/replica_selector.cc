#include "server/listeners/kafka/replica_selector.h"

#include <algorithm>
#include "common/base/limits.h"
#include "server/listeners/kafka/endpoints.h"

namespace varve::server::kafka {
namespace {

// A consumer that returns within this time and has read nothing could not use the follower. It
// exceeds the clients' request timeouts, and is below the five minutes after which they ask anyway.
constexpr Nanos kFailedRedirectWindow = 120 * kSecond;
// The leader then serves it for this long.
constexpr Nanos kStayWithLeader = 30 * kSecond;

bool IsInSyncReplica(const PartitionRoute& route, NodeId node) {
  return std::ranges::count(route.replicas, node) > 0 &&
         std::ranges::count(route.lagging, node) == 0;
}

}  // namespace

void ReplicaSelector::Begin(const Call& call, const std::string& rack) {
  nearby_.clear();
  if (rack.empty()) return;
  const Endpoints endpoints(call);
  for (const auto& [node, endpoint] : endpoints.reachable())
    if (endpoint.rack == rack) nearby_.insert(node);
  // Only deleted and moved partitions can make the history this large.
  if (history_.size() > limits::kMaxPartitionsPerBroker) history_.clear();
}

ReplicaSelector::History& ReplicaSelector::HistoryOf(const FetchPartition& asked) {
  return history_[{asked.topic, asked.partition}];
}

NodeId ReplicaSelector::Self(const Call& call) {
  if (self_ == NodeId{}) self_ = call.services().topology.Cluster().self;
  return self_;
}

bool ReplicaSelector::IsInSyncHere(const Call& call, const FetchPartition& asked) {
  const auto route = call.services().topology.Route(asked.topic, asked.partition);
  return route && IsInSyncReplica(*route, Self(call));
}

ReplicaSelector::Choice ReplicaSelector::Choose(const Call& call, const FetchPartition& asked) {
  if (nearby_.empty()) return {asked.source};
  const auto route = call.services().topology.Route(asked.topic, asked.partition);
  if (!route || route->leader == NodeId{}) return {asked.source};
  History& history = HistoryOf(asked);
  if (nearby_.contains(Self(call))) {
    // A new leader must see the consumer once, or it would not announce its commits.
    const Term former = std::exchange(history.epoch, route->leader_epoch);
    const bool same_leader =
        asked.expected_epoch || former == Term{} || former == route->leader_epoch;
    return {same_leader ? asked.source : ReadSource::kLeader};
  }
  if (route->leader != Self(call)) return {asked.source};
  const MonoTime now = call.clock().Now();
  if (std::exchange(history.redirected_at, Offset(-1)) == asked.offset &&
      history.epoch == route->leader_epoch && now - history.redirected < kFailedRedirectWindow)
    history.stays_until = now + kStayWithLeader;
  if (now < history.stays_until) return {asked.source};
  for (const NodeId node : route->replicas)
    if (nearby_.contains(node) && IsInSyncReplica(*route, node))
      return {ReadSource::kRedirect, node};
  return {asked.source};
}

void ReplicaSelector::NoteRedirect(const Call& call, const FetchPartition& asked, Term epoch) {
  HistoryOf(asked) = {epoch, asked.offset, call.clock().Now(), MonoTime{}};
}

}  // namespace varve::server::kafka
