// What `varved recover` needs to know about the metadata log of a stopped data directory.
#ifndef VARVE_SERVER_CONTROLLER_LOSS_FORECAST_H_
#define VARVE_SERVER_CONTROLLER_LOSS_FORECAST_H_

#include <functional>
#include <span>
#include <string>

#include "absl/status/statusor.h"
#include "common/base/types.h"
#include "common/log/entry.h"

namespace varve::server {

// Returns one line for each partition that has no majority without the lost brokers, and a summary.
// `entries` is the whole log, and `consistent_from` is as in PartitionLog.
absl::StatusOr<std::string> ForecastLoss(std::span<const Entry> entries, Index consistent_from,
                                         const std::function<bool(NodeId)>& is_lost);

// Whether the entry changes no topic, partition, setting or user.
bool IsBookkeeping(const Entry& entry);

}  // namespace varve::server

#endif  // VARVE_SERVER_CONTROLLER_LOSS_FORECAST_H_
