// Whether automatic rebalancing has come to rest.
#ifndef VARVE_TESTS_SIM_CLUSTER_REBALANCE_CHECK_H_
#define VARVE_TESTS_SIM_CLUSTER_REBALANCE_CHECK_H_

#include <set>
#include <string>

#include "server/broker/broker.h"
#include "tests/support/server/admin_calls.h"

namespace varve::clustersim {

// Whether the controller may place some leaders by their traffic. They then follow its average,
// also after the clients have stopped, and their counts need not be even.
bool HasBusyLeaders(const v1::RebalanceReply& plan);

// What is still to move by the controller's plan and the metadata of `broker`; empty if nothing is.
// Every broker must be live, and every partition must have a leader.
std::string PendingRebalance(const server::Broker& broker, const v1::RebalanceReply& plan,
                             const std::set<NodeId>& may_lead);

}  // namespace varve::clustersim

#endif  // VARVE_TESTS_SIM_CLUSTER_REBALANCE_CHECK_H_
