// The brokers as RabbitMQ's nodes, and the counts and placements that only they know.
#ifndef VARVE_SERVER_LISTENERS_MANAGEMENT_NODES_H_
#define VARVE_SERVER_LISTENERS_MANAGEMENT_NODES_H_

#include <cstdint>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "server/listeners/management/route.h"
#include "varve/v1/cluster.pb.h"

namespace varve::server::management {

absl::StatusOr<v1::GetClusterReply> GetCluster(Backend& cluster);
absl::StatusOr<std::vector<uint32_t>> BrokerIds(Backend& cluster);
// Whether an error says that a broker is down, starting or stopping.
bool MeansSilentBroker(const absl::Status& status);

absl::StatusOr<std::vector<Json>> DescribeNodes(Backend& cluster, bool only_this = false);
// The kReadinessReport of this broker.
absl::StatusOr<Json> DescribeReadiness(Backend& cluster);

// The "message_stats" of the exchanges that have had messages, by virtual host and name.
using ExchangeStats = std::map<std::pair<std::string, std::string>, Json>;
absl::StatusOr<ExchangeStats> CollectExchangeStats(Backend& cluster);
Json WithMessageStats(const v1::Exchange& exchange, const ExchangeStats& stats);

// "node", "leader", "members" and "online" of the queues in each partition of @queues.
using QueuePlacements = std::map<uint32_t, Json>;
absl::StatusOr<QueuePlacements> CollectQueuePlacements(Backend& cluster);
Json WithPlacement(Json queue, uint32_t partition, const QueuePlacements& placements);

}  // namespace varve::server::management

#endif  // VARVE_SERVER_LISTENERS_MANAGEMENT_NODES_H_
