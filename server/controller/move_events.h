// The events about moves and repairs of replicas.
#ifndef VARVE_SERVER_CONTROLLER_MOVE_EVENTS_H_
#define VARVE_SERVER_CONTROLLER_MOVE_EVENTS_H_

#include <string>

#include "common/env/event_sink.h"
#include "server/controller/placement.h"

namespace varve::server {

// `now` is the partition before the change, and `next` after it.
Event MoveStarted(const PartitionPlacement& now, const PartitionPlacement& next, std::string why);
Event MoveCancelled(const PartitionPlacement& now, const PartitionPlacement& next, std::string why);
Event MoveCompleted(const PartitionPlacement& now);
// For a move of the rebalancing plan.
Event PlannedMoveStarted(const PartitionPlacement& now, const PartitionPlacement& next,
                         MoveReason reason);
// For a result of RenewedPlacement.
Event RenewalStarted(const PartitionPlacement& now, const PartitionPlacement& next,
                     const Brokers& brokers);

}  // namespace varve::server

#endif  // VARVE_SERVER_CONTROLLER_MOVE_EVENTS_H_
