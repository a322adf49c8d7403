// The mishaps of the simulated operator, each with the reaction that the manual advises. Each adds
// the brokers that it needs, and its caller waits for a healthy cluster afterwards.
#ifndef VARVE_TESTS_SIM_CLUSTER_MISHAPS_H_
#define VARVE_TESTS_SIM_CLUSTER_MISHAPS_H_

#include "tests/sim/cluster/operator.h"

namespace varve::clustersim {

// A broker starts once without its volume, and then with it.
void BootWithoutVolume(Operator& op);
// A machine that was replaced or removed is switched on again.
void ReturnOldMachine(Operator& op);
// A broker starts from an earlier image of its disk.
void RestoreOldImage(Operator& op);
void FillDisk(Operator& op);
// A broker dies in a cluster whose disks may lack the space for its replicas.
void LoseBrokerOfSmallDisks(Operator& op);
void IsolateBroker(Operator& op);
// A broker stalls again and again. It must be named, and lead nothing for a while.
void StallRepeatedly(Operator& op);
// Three of five replicas are lost with their disks, and one of the survivors has missed records.
void LoseMajorityOfFive(Operator& op);
// The majority of the metadata's voters is lost with its disks.
void LoseMajority(Operator& op);

}  // namespace varve::clustersim

#endif  // VARVE_TESTS_SIM_CLUSTER_MISHAPS_H_
