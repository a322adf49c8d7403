#include "server/partition/log/append_conflicts.h"

#include "common/base/error.h"
#include "common/base/error_detail.h"
#include "server/api/defect.h"

namespace varve::server {

bool AppendConflicts::Admit(const raft::Core& core, const AppendCondition& condition,
                            AppendDone& done) {
  const Offset end =
      Planted(Defect::kConditionIgnoresInFlight) ? core.high_watermark() : core.end().next_offset;
  if (condition.offset == end) return true;
  const bool contested = condition.offset >= core.high_watermark() && condition.offset < end;
  if (contested && !Planted(Defect::kConflictBeforeCommit)) {
    // It cannot be appended in this term, so the batches behind it need not wait.
    contested_.emplace(condition.offset, std::move(done));
  } else {
    Report(condition.offset, core.high_watermark(), std::move(done));
  }
  return false;
}

void AppendConflicts::OnCommitted(Offset high_watermark) {
  while (!contested_.empty() && contested_.begin()->first < high_watermark) {
    auto lost = contested_.extract(contested_.begin());
    Report(lost.key(), high_watermark, std::move(lost.mapped()));
  }
}

std::vector<AppendDone> AppendConflicts::Reset() {
  std::vector<AppendDone> waiting;
  waiting.reserve(contested_.size());
  for (auto& [offset, done] : std::exchange(contested_, {})) waiting.push_back(std::move(done));
  return waiting;
}

void AppendConflicts::Report(Offset expected, Offset high_watermark, AppendDone done) {
  absl::Status conflict = MakeError(Reason::OFFSET_CONFLICT, "the partition ends at offset ",
                                    high_watermark, ", but the append expected ", expected);
  SetErrorDetail("log_end", StrCat(high_watermark), &conflict);
  refuse_(std::move(done), std::move(conflict));
}

}  // namespace varve::server
