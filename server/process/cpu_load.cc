#include "server/process/cpu_load.h"

#include <algorithm>
#include <ctime>
#include <fstream>
#include <sstream>
#include <string>
#include <utility>

namespace varve::server {

// The time that a hypervisor has taken away counts as busy, and the wait for a disk as idle.
CpuTimes ParseMachineTimes(std::string_view summary) {
  std::istringstream fields{std::string(summary)};
  std::string name;
  uint64_t user = 0, nice = 0, system = 0, idle = 0, io_wait = 0, irq = 0, soft_irq = 0, steal = 0;
  if (!(fields >> name >> user >> nice >> system >> idle >> io_wait >> irq >> soft_irq >> steal))
    return {};
  // Programs that are nice give way to the broker.
  const uint64_t busy = user + system + irq + soft_irq + steal;
  return {.machine_busy = busy, .machine_total = busy + nice + idle + io_wait};
}

CpuTimes ReadCpuTimes() {
  std::ifstream statistics("/proc/stat");
  std::string summary;
  std::getline(statistics, summary);
  CpuTimes times = ParseMachineTimes(summary);
  times.process = static_cast<Nanos>(std::clock()) * (kSecond / CLOCKS_PER_SEC);
  return times;
}

CpuLoad::CpuLoad(double processors, std::function<CpuTimes()> read)
    : processors_(processors), read_(std::move(read)) {}

bool CpuLoad::CoresAreFull(MonoTime now) {
  if (read_at_ && now - *read_at_ < kPeriod) return full_;
  const CpuTimes before = std::exchange(times_, read_());
  const std::optional<MonoTime> since = std::exchange(read_at_, now);
  if (!since) return false;
  const auto used = static_cast<double>(times_.process - before.process);
  const double available = processors_ * static_cast<double>(now - *since);
  auto percent = static_cast<uint64_t>(std::max(100 * used / available, 0.0));
  if (before.machine_total > 0 && times_.machine_total > before.machine_total &&
      times_.machine_busy >= before.machine_busy) {
    percent = std::max(percent, 100 * (times_.machine_busy - before.machine_busy) /
                                    (times_.machine_total - before.machine_total));
  }
  full_ = percent >= (full_ ? kStillFullPercent : kFullPercent);
  return full_;
}

}  // namespace varve::server
