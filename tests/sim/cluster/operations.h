// The planned changes of the simulated operator. Each adds the brokers that it needs, and its
// caller waits for a healthy cluster afterwards.
#ifndef VARVE_TESTS_SIM_CLUSTER_OPERATIONS_H_
#define VARVE_TESTS_SIM_CLUSTER_OPERATIONS_H_

#include <set>
#include <string>

#include "tests/sim/cluster/operator.h"

namespace varve::clustersim {

void Grow(Operator& op);
// Removes a running or a dead broker, or cancels its removal.
void Decommission(Operator& op);
// Replaces a broker under the same or a new node id.
void Replace(Operator& op);
void Maintain(Operator& op);
// Two operators, who know nothing of each other, each want to stop a broker for maintenance.
void MaintainTwoAtOnce(Operator& op);
void RestartInTurn(Operator& op);
// Slows down the moves to a new broker, and pauses or cancels them.
void Rebalance(Operator& op);
void ChangeReplication(Operator& op);
void ChangeTopics(Operator& op);

// `varve broker decommission --wait`, or with a replacement, `varve broker replace --wait`.
bool RemoveBrokers(Operator& op, const std::set<size_t>& nodes, NodeId replacement = {});

// Names something that the broker leads although another could; empty if there is nothing.
std::string LeadershipOf(Operator& op, size_t node);

}  // namespace varve::clustersim

#endif  // VARVE_TESTS_SIM_CLUSTER_OPERATIONS_H_
