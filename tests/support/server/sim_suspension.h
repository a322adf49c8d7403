// Lets days pass for a simulated broker without running them.
#ifndef VARVE_TESTS_SUPPORT_SERVER_SIM_SUSPENSION_H_
#define VARVE_TESTS_SUPPORT_SERVER_SIM_SUSPENSION_H_

#include <memory>

#include "server/broker/broker.h"

namespace varve::server {

// The machine sleeps for `ms`. `machine` is the SimNode or SimScheduler that has its wall clock.
template <class Machine>
void Suspend(Machine& machine, Broker& broker, int64_t ms) {
  const auto slept = std::make_shared<Nanos>(0);
  broker.partitions().clock_watch().CountSuspension([slept] { return *slept; });
  *slept = ms * kMillisecond;
  machine.StepWall(ms);
}

}  // namespace varve::server

#endif  // VARVE_TESTS_SUPPORT_SERVER_SIM_SUSPENSION_H_
