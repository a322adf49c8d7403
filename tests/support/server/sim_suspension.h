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

// Skips all but a second of the hour for which the broker holds a step of its clock.
inline void ShortenHold(Broker& broker) {
  ClockWatch& watch = broker.partitions().clock_watch();
  int64_t uptime_ms = 0;
  ClockSteps steps;
  Absences absences;
  const ClockReport report = watch.Report(&uptime_ms, &steps, &absences);
  steps.Run(ClockSteps::kHoldMs - 1'000);
  watch.Resume(report.time, report.history, uptime_ms, steps, absences);
}

// The broker seems to have run during all the time that it has missed.
inline void ForgetAbsences(Broker& broker) {
  ClockWatch& watch = broker.partitions().clock_watch();
  int64_t uptime_ms = 0;
  ClockSteps steps;
  const ClockReport report = watch.Report(&uptime_ms, &steps);
  watch.Resume(report.time, report.history, uptime_ms, steps);
}

}  // namespace varve::server

#endif  // VARVE_TESTS_SUPPORT_SERVER_SIM_SUSPENSION_H_
