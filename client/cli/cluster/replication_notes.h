// What `varve doctor` says about single failures that no condition reports.
#ifndef VARVE_CLIENT_CLI_CLUSTER_REPLICATION_NOTES_H_
#define VARVE_CLIENT_CLI_CLUSTER_REPLICATION_NOTES_H_

#include <cstddef>
#include <optional>
#include <string>
#include <vector>

#include "varve/admin.h"

namespace varve::cli {

// The fewest replicas that outlast the stop of one broker.
inline constexpr size_t kTolerantReplicas = 3;

size_t MinInsyncOf(const TopicDescription& topic);

// At most two notes, and none for a cluster of one or two brokers. They leave out the topics whose
// replication factor a condition reports.
std::vector<std::string> ReplicationNotes(const ClusterStatus& cluster,
                                          const std::vector<TopicDescription>& topics);

// Says that `essential_machine` cannot be reported, if the cluster does not store the machines.
std::optional<std::string> UnknownMachinesNote(const ClusterStatus& cluster);

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_CLUSTER_REPLICATION_NOTES_H_
