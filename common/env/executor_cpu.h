// The processor time of an executor. Implemented in thread_executor.cc.
#ifndef VARVE_COMMON_ENV_EXECUTOR_CPU_H_
#define VARVE_COMMON_ENV_EXECUTOR_CPU_H_

#include "common/env/clock.h"

namespace varve {

// For the executor whose task is running: the processor time of its own thread, plus the time for
// which other threads have borrowed it. It never falls. Any other caller gets its thread's time.
Nanos CurrentExecutorCpuTime();

}  // namespace varve

#endif  // VARVE_COMMON_ENV_EXECUTOR_CPU_H_
