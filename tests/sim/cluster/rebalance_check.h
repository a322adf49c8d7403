// Whether automatic rebalancing has come to rest.
#ifndef VARVE_TESTS_SIM_CLUSTER_REBALANCE_CHECK_H_
#define VARVE_TESTS_SIM_CLUSTER_REBALANCE_CHECK_H_

#include <string>

#include "server/broker.h"

namespace varve::clustersim {

// What is still to move in the metadata of `broker`; empty if nothing is. Every broker must be
// live, and every partition must have a leader.
std::string PendingRebalance(const server::Broker& broker);

}  // namespace varve::clustersim

#endif  // VARVE_TESTS_SIM_CLUSTER_REBALANCE_CHECK_H_
