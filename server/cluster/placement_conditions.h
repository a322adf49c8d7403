// The conditions of a cluster whose placement survives less than it could.
#ifndef VARVE_SERVER_CLUSTER_PLACEMENT_CONDITIONS_H_
#define VARVE_SERVER_CLUSTER_PLACEMENT_CONDITIONS_H_

#include <vector>

#include "common/log/config.h"
#include "server/api/status_messages.h"
#include "server/cluster/cluster_view.h"
#include "server/cluster/topic_entry.h"

namespace varve::server {

class Catalogue;

// How many replicas the topic should have in a cluster of so many brokers. It can exceed `brokers`
// while some of the bootstrap nodes have not joined.
size_t DueReplicas(const TopicEntry& topic, size_t brokers);

// Appends `below_default_replication`, `two_replicas` or `single_replica` for each topic with too
// few replicas, `shared_rack` for each partition that could be spread over more racks, and
// `in_maintenance` for each such broker. Brokers that are down count; those that are leaving do
// not. Only the controller reports these, so that each appears once.
void AddPlacementConditions(const Catalogue& catalogue, const ClusterView& view, WallTime now,
                            std::vector<Condition>* out);
// Appends `below_default_replication` if a cluster of three or more has fewer metadata voters.
void AddTooFewMetadataVoters(const Configuration& members, const ClusterView& view,
                             std::vector<Condition>* out);

}  // namespace varve::server

#endif  // VARVE_SERVER_CLUSTER_PLACEMENT_CONDITIONS_H_
