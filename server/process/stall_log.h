// StallLog: says in the log when the disk or a thread stood still, and for how long.
#ifndef VARVE_SERVER_PROCESS_STALL_LOG_H_
#define VARVE_SERVER_PROCESS_STALL_LOG_H_

#include <cstdint>
#include <string_view>

#include "common/env/clock.h"
#include "raft/shell/peer_hub.h"
#include "server/process/logging.h"
#include "storage/disk/disk_watch.h"

namespace varve::server {

// Thread-safe. Every stall that is over has a line with the field stalled_ms. A machine that stalls
// all the time does not fill the log: short stalls get kBurst lines at once, then one each
// kInterval, which says how many were left out before it.
class StallLog {
 public:
  static constexpr int64_t kBurst = 100;
  static constexpr Nanos kInterval = 10 * kSecond;

  // The clock must outlive the log.
  explicit StallLog(const Clock& clock = RealClock()) : clock_(clock) {}
  void OnDisk(const storage::DiskEvent& event);
  void OnThread(const raft::ExecutorStall& stall);

 private:
  void LogShort(std::string_view module, std::string_view message, const LogField& where,
                Nanos length);

  const Clock& clock_;
  LineBudget budget_{RateLimit{kBurst, kInterval}};
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PROCESS_STALL_LOG_H_
