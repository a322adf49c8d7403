// The conditions of placements that survive less than they could: shared_rack and two_replicas.
#ifndef VARVE_SERVER_CLUSTER_RACK_CONDITIONS_H_
#define VARVE_SERVER_CLUSTER_RACK_CONDITIONS_H_

#include <vector>

#include "server/api/status_messages.h"
#include "server/cluster/catalogue.h"
#include "server/cluster/cluster_view.h"

namespace varve::server {

// Appends a condition for each partition whose target assignment could be spread over the racks of
// the cluster's brokers more widely. Brokers that are down count; those that are leaving do not.
void AddSharedRacks(const Catalogue& catalogue, const ClusterView& view,
                    std::vector<Condition>* out);
// Appends a condition for each topic that has a partition whose target assignment has two replicas.
// It leaves out the topics to which the controller adds replicas by itself.
void AddTwoReplicas(const Catalogue& catalogue, std::vector<Condition>* out);

}  // namespace varve::server

#endif  // VARVE_SERVER_CLUSTER_RACK_CONDITIONS_H_
