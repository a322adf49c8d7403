// The conditions that say what the loss of a rack or a machine would stop.
#ifndef VARVE_SERVER_CLUSTER_RACK_CONDITIONS_H_
#define VARVE_SERVER_CLUSTER_RACK_CONDITIONS_H_

#include <vector>

#include "common/log/config.h"
#include "server/api/status_messages.h"
#include "server/cluster/cluster_view.h"

namespace varve::server {

class Catalogue;

// Call for each Raft group that this broker leads, with its present members. Appends
// `essential_rack`, `two_racks` and `essential_machine`. The leader of the metadata judges its own
// voters and all assignments. The leader of a moving partition judges its voters, which differ from
// the assignment.
void AddRackConditions(GroupId group, const Configuration& members, const Catalogue& catalogue,
                       const ClusterView& view, std::vector<Condition>* out);

}  // namespace varve::server

#endif  // VARVE_SERVER_CLUSTER_RACK_CONDITIONS_H_
