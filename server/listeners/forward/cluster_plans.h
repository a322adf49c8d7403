// The plans of calls that need every coordinator or broker, or the broker that holds a lease.
#ifndef VARVE_SERVER_LISTENERS_FORWARD_CLUSTER_PLANS_H_
#define VARVE_SERVER_LISTENERS_FORWARD_CLUSTER_PLANS_H_

#include <memory>

#include "server/listeners/forward/call_plan.h"

namespace varve::server {

// As PlanCall. `request` must have the method's type.
std::unique_ptr<CallPlan> PlanListGroups(google::protobuf::Message& request,
                                         const ForwardingCluster& cluster);
std::unique_ptr<CallPlan> PlanListTransactions(google::protobuf::Message& request,
                                               const ForwardingCluster& cluster);
std::unique_ptr<CallPlan> PlanCompactTopic(google::protobuf::Message& request,
                                           const ForwardingCluster& cluster);
std::unique_ptr<CallPlan> PlanSettle(google::protobuf::Message& request,
                                     const ForwardingCluster& cluster);

// `node` if it is live. Otherwise UNAVAILABLE, or UNKNOWN_BROKER.
absl::StatusOr<NodeId> RequireLiveBroker(const ForwardingCluster& cluster, NodeId node);

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_FORWARD_CLUSTER_PLANS_H_
