#include "server/partition/clock_from_logs.h"

#include <algorithm>
#include <vector>

namespace varve::server {

void ResumeClockFromLogs(storage::DataDirectory& directory, Executor& executor, WallTime newest,
                         ClockWatch& watch) {
  if (newest <= WallTime{}) return;
  const WallTime last = std::min(newest, watch.Record().report.time);
  std::vector<storage::AppendSpan> spans = {{last, last}};
  for (const GroupId group : directory.groups()) {
    const auto log = directory.OpenLog(group, executor);
    if (!log.ok()) continue;
    for (const storage::AppendSpan& span : (*log)->AppendSpans(ClockHistory::kLeastGapMs))
      if (span.from < last) spans.push_back(span);
  }
  std::ranges::sort(spans, {}, &storage::AppendSpan::from);
  ClockRecord record{.report = {last}};
  WallTime covered = spans.front().from;
  // The broker is no witness to the time before its logs begin.
  record.report.history.NoteGap(WallTime{}, covered);
  for (const storage::AppendSpan& span : spans) {
    record.report.history.NoteGap(covered, span.from);  // It ignores a short one.
    covered = std::max(covered, span.to);
  }
  watch.Resume(record, /*same_boot=*/false);
}

}  // namespace varve::server
