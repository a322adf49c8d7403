#include "server/process/stall_log.h"

#include <string>

namespace varve::server {

void StallLog::OnDisk(const storage::DiskEvent& event) {
  const LogField directory{"directory", event.directory};
  const int64_t ms = event.duration / kMillisecond;
  switch (event.kind) {
    case storage::DiskEvent::Kind::kSlow:
      return Log(LogLevel::kWarn, "storage",
                 "the disk does not respond: reads or acknowledgements wait for it; check the "
                 "kernel log and what else uses the disk",
                 {directory, {"waiting_ms", ms}});
    case storage::DiskEvent::Kind::kOk:
      return Log(LogLevel::kInfo, "storage", "the disk answers again",
                 {directory, {"stalled_ms", ms}});
    case storage::DiskEvent::Kind::kBrief:
      return LogShort("storage", "a read, write or sync took long", directory, event.duration);
  }
}

void StallLog::OnThread(const raft::ExecutorStall& stall) {
  // As the threads are named.
  std::string thread = stall.shard ? StrCat("shard-", *stall.shard) : "peers";
  if (stall.metadata_shard) thread = "metadata";
  LogShort("varved",
           "a thread did not get to its tasks: one of them took long, or the machine is short of "
           "processors, or the process was frozen",
           {"thread", thread}, stall.length);
}

void StallLog::LogShort(std::string_view module, std::string_view message, const LogField& where,
                        Nanos length) {
  const std::optional<uint64_t> left_out = budget_.Take(clock_.Now());
  if (!left_out) return;
  const LogField stalled{"stalled_ms", length / kMillisecond};
  if (*left_out == 0) return Log(LogLevel::kWarn, module, message, {where, stalled});
  Log(LogLevel::kWarn, module, message, {where, stalled, {"left_out", *left_out}});
}

}  // namespace varve::server
