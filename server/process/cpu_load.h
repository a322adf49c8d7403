// CpuLoad: whether the broker is short of CPU time.
#ifndef VARVE_SERVER_PROCESS_CPU_LOAD_H_
#define VARVE_SERVER_PROCESS_CPU_LOAD_H_

#include <cstdint>
#include <functional>
#include <optional>
#include <string_view>

#include "common/env/clock.h"

namespace varve::server {

// Counters that only grow.
struct CpuTimes {
  Nanos process = 0;
  // Of all processors of the machine, in the kernel's ticks. Both are 0 if they are unknown.
  uint64_t machine_busy = 0;
  uint64_t machine_total = 0;
};

// `summary` is the first line of /proc/stat.
CpuTimes ParseMachineTimes(std::string_view summary);
CpuTimes ReadCpuTimes();

// The cores are full if the machine's are, or if the process uses up those that its cgroup and its
// affinity allow. It reads the times only when it is asked, so an idle broker does nothing.
// Not thread-safe.
class CpuLoad {
 public:
  static constexpr Nanos kPeriod = 200 * kMillisecond;
  // Batching lowers the load, so it ends at a lower one than it begins.
  static constexpr uint64_t kFullPercent = 85;
  static constexpr uint64_t kStillFullPercent = 60;

  explicit CpuLoad(double processors, std::function<CpuTimes()> read = ReadCpuTimes);

  [[nodiscard]] bool CoresAreFull(MonoTime now);

 private:
  double processors_;
  std::function<CpuTimes()> read_;
  std::optional<MonoTime> read_at_;
  CpuTimes times_;
  bool full_ = false;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PROCESS_CPU_LOAD_H_
