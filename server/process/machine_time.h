// What Linux tells about elapsed time beyond the monotonic clock.
#ifndef VARVE_SERVER_PROCESS_MACHINE_TIME_H_
#define VARVE_SERVER_PROCESS_MACHINE_TIME_H_

#include <string>

#include "common/env/clock.h"

namespace varve::server {

// Changes whenever the monotonic clock starts anew. Empty if the kernel does not say.
std::string ReadBootId();
// How long the machine has been suspended since it booted.
Nanos ReadSuspendedTime();

}  // namespace varve::server

#endif  // VARVE_SERVER_PROCESS_MACHINE_TIME_H_
