// The liveness check: while a majority works, every client makes progress.
#ifndef VARVE_TESTS_SIM_CLUSTER_LASTING_FAULT_H_
#define VARVE_TESTS_SIM_CLUSTER_LASTING_FAULT_H_

#include "tests/sim/cluster/checker.h"

namespace varve::clustersim {

// Begins the fault that the seed selects in a settled cluster: slow disks, a cut link or a one-way
// cut. While it lasts, every partition must take writes, every transactional writer must end
// transactions, the publisher on every broker must get confirms, and the leaders must stay. Ends
// the fault, and leaves the clients resting. Call it from outside events.
void CheckProgressUnderLastingFault(World& world, Checker& checker);

}  // namespace varve::clustersim

#endif  // VARVE_TESTS_SIM_CLUSTER_LASTING_FAULT_H_
