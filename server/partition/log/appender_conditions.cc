// Appender: batches with an expected offset (docs/internals/idempotence.md#conditional-appends).
#include <utility>

#include "common/base/error.h"
#include "common/base/error_detail.h"
#include "server/api/defect.h"
#include "server/partition/log/appender.h"

namespace varve::server {

Appender::Admission Appender::AdmitConditional(Waiting* next) {
  const raft::Core& core = raft_->core();
  if (!core.leadership_confirmed() || unplaced_) return Admission::kWait;
  const AppendCondition& expected = *next->options.condition;
  if (absl::Status diverged = parts_.check_history(expected); !diverged.ok()) {
    RefuseIfLeading(std::move(next->done), std::move(diverged));
    return Admission::kAnswered;
  }
  const Offset end =
      Planted(Defect::kConditionIgnoresInFlight) ? core.high_watermark() : core.end().next_offset;
  if (expected.offset == end) return Admission::kAppend;
  const bool contested = expected.offset >= core.high_watermark() && expected.offset < end;
  if (contested && !Planted(Defect::kConflictBeforeCommit)) {
    // It cannot be appended in this term, so the batches behind it need not wait.
    contested_.emplace(expected.offset, std::move(next->done));
  } else {
    ReportConflict(expected.offset, std::move(next->done));
  }
  return Admission::kAnswered;
}

void Appender::ReportCommittedConflicts() {
  while (!contested_.empty() && contested_.begin()->first < raft_->core().high_watermark()) {
    auto lost = contested_.extract(contested_.begin());
    ReportConflict(lost.key(), std::move(lost.mapped()));
  }
}

void Appender::ReportConflict(Offset expected, AppendDone done) {
  const Offset end = raft_->core().high_watermark();
  absl::Status conflict = MakeError(Reason::OFFSET_CONFLICT, "the partition ends at offset ", end,
                                    ", but the append expected ", expected);
  SetErrorDetail("log_end", StrCat(end), &conflict);
  RefuseIfLeading(std::move(done), std::move(conflict));
}

}  // namespace varve::server
