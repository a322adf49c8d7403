// What `varved recover` needs to know about the metadata log of a stopped data directory,
// and what it leaves there for the controller.
#ifndef VARVE_SERVER_CONTROLLER_LOSS_FORECAST_H_
#define VARVE_SERVER_CONTROLLER_LOSS_FORECAST_H_

#include <functional>
#include <set>
#include <span>
#include <string>

#include "absl/status/statusor.h"
#include "common/base/types.h"
#include "common/log/entry.h"

namespace varve::server {

class BrokerSettings;

// Returns one line for each partition that has no majority without the lost brokers, and a summary.
// `entries` is the whole log, and `consistent_from` is as in PartitionLog.
absl::StatusOr<std::string> ForecastLoss(std::span<const Entry> entries, Index consistent_from,
                                         const std::function<bool(NodeId)>& is_lost);

// Whether the entry changes no topic, partition, setting or user.
bool IsBookkeeping(const Entry& entry);

// Returns the batch that stores the list of --lost-brokers in the metadata.
absl::StatusOr<std::string> EncodeLostBrokers(const std::set<NodeId>& lost,
                                              uint64_t recovery_number, WallTime time);

// Whether that recovery declared the broker lost. One that stored no list declared all of them.
bool IsDeclaredLost(const BrokerSettings& settings, uint64_t recovery_number, NodeId node);

}  // namespace varve::server

#endif  // VARVE_SERVER_CONTROLLER_LOSS_FORECAST_H_
