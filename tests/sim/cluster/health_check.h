// Compares the verdict of `varve doctor` with what the partitions do.
#ifndef VARVE_TESTS_SIM_CLUSTER_HEALTH_CHECK_H_
#define VARVE_TESTS_SIM_CLUSTER_HEALTH_CHECK_H_

#include "tests/sim/cluster/admin.h"

namespace varve::clustersim {

// Asks all brokers, also the isolated ones. Once the cluster has settled, no partition with a
// reachable leader may be called leaderless, and each one without a reachable replica must be.
bool CheckLeaderlessVerdicts(World& world, Machines& machines, Admin& admin);

}  // namespace varve::clustersim

#endif  // VARVE_TESTS_SIM_CLUSTER_HEALTH_CHECK_H_
