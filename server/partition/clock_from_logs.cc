#include "server/partition/clock_from_logs.h"

#include <algorithm>

namespace varve::server {

void ResumeClockFromLogs(storage::DataDirectory& directory, Executor& executor, WallTime newest,
                         ClockWatch& watch) {
  if (newest <= WallTime{}) return;
  const WallTime now = watch.Record().report.time;
  ClockRecord record{.report = {std::min(newest, now)}};
  WallTime oldest = record.report.time;
  for (const GroupId group : directory.groups()) {
    const auto log = directory.OpenLog(group, executor);
    // A log whose first entry is unreadable may be of any age.
    if (log.ok() && (*log)->end().last_index != Index{})
      oldest = std::min(oldest, (*log)->FirstAppendTime());
  }
  // The broker is no witness to the time before its logs begin.
  record.report.history.NoteGap(WallTime{}, oldest);
  watch.Resume(record, /*same_boot=*/false);
  if (now - oldest > ClockHistory::kLeastGapMs) watch.DoubtThePast();
}

WallTime TimeForLimit(const storage::PartitionLog& log, ClockWatch& watch, int64_t limit_ms) {
  const WallTime proven = watch.TimeForLimit(limit_ms);
  const WallTime now = watch.BestWall();
  if (limit_ms <= 0 || limit_ms >= now.value() || proven.value() > limit_ms) return proven;
  const std::optional<WallTime> aged = log.FindTimeOfAge(limit_ms, ClockHistory::kLeastGapMs);
  return aged ? std::min(*aged + limit_ms, now) : proven;
}

}  // namespace varve::server
