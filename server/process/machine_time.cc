#include "server/process/machine_time.h"

#include <ctime>
#include <fstream>

namespace varve::server {

std::string ReadBootId() {
  std::string id;
  std::ifstream("/proc/sys/kernel/random/boot_id") >> id;
  return id;
}

Nanos ReadSuspendedTime() {
  // The readings are repeated if the thread lost the processor between them.
  for (;;) {
    const MonoTime before = RealClock().Now();
    timespec boot{};
    if (::clock_gettime(CLOCK_BOOTTIME, &boot) != 0) return 0;
    if (RealClock().Now() - before < 10 * kMillisecond)
      return boot.tv_sec * kSecond + boot.tv_nsec - before.value();
  }
}

}  // namespace varve::server
