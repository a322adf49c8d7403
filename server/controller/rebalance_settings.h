// RebalanceSettings: the values of the settings rebalance.*.
#ifndef VARVE_SERVER_CONTROLLER_REBALANCE_SETTINGS_H_
#define VARVE_SERVER_CONTROLLER_REBALANCE_SETTINGS_H_

#include <cstddef>

#include "common/env/clock.h"

namespace varve::server {

struct RebalanceSettings {
  // Whether the controller moves replicas without being asked.
  bool automatic = true;
  // A broker that is silent for this long is dead, and its replicas are rebuilt. 0: never.
  Nanos dead_after = 900 * kSecond;
  // How many replicas one broker receives at a time.
  size_t moves_per_broker = 4;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_CONTROLLER_REBALANCE_SETTINGS_H_
