#include "server/partition/clock_from_logs.h"

#include <algorithm>
#include <vector>

namespace varve::server {

void ResumeClockFromLogs(storage::DataDirectory& directory, Executor& executor, WallTime newest,
                         ClockWatch& watch) {
  if (newest <= WallTime{}) return;
  const WallTime last = std::min(newest, watch.Record().report.time);
  std::vector<WallTime> times = {last};
  for (const GroupId group : directory.groups()) {
    const auto log = directory.OpenLog(group, executor);
    if (!log.ok()) continue;
    for (const storage::SegmentSpan& segment : (*log)->Segments())
      for (const WallTime time : {segment.begin_time, segment.max_append_time})
        if (time > WallTime{} && time < last) times.push_back(time);
  }
  std::ranges::sort(times);
  ClockRecord record{.report = {last}};
  for (size_t i = 1; i < times.size(); ++i)
    if (times[i] - times[i - 1] > ClockWatch::kMostGapMs)
      record.report.history.NoteGap(times[i - 1], times[i]);
  watch.Resume(record, /*same_boot=*/false);
}

}  // namespace varve::server
