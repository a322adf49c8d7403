// Traffic balance: who is to lead the busy partitions, as a pure function of their rates.
#ifndef VARVE_SERVER_CONTROLLER_TRAFFIC_BALANCE_H_
#define VARVE_SERVER_CONTROLLER_TRAFFIC_BALANCE_H_

#include <map>
#include <vector>

#include "server/controller/leader_balance.h"

namespace varve::server {

struct BusyPartition {
  LedPartition led;
  double rate = 0;  // bytes per second
};

// Returns the transfers that even out the leaders' traffic. `other_rates` names every broker that
// may lead, with the traffic of its partitions that are not in `partitions`.
//
// A broker's fair share is the mean, leaving out each partition that exceeds it alone, together
// with one broker. Nothing moves while all brokers are between 70 % and 115 % of that. Each
// transfer lowers the busier of its two brokers, and leaves the receiver at least 5 % of a share
// below where the giver was, so noise in the rates undoes none. The arguments must outlive the
// coroutine.
Async<std::vector<LeaderMove>> BalanceTraffic(Slicer& slicer,
                                              const std::vector<BusyPartition>& partitions,
                                              const std::map<NodeId, double>& other_rates);

}  // namespace varve::server

#endif  // VARVE_SERVER_CONTROLLER_TRAFFIC_BALANCE_H_
