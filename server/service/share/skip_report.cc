#include "server/service/share/skip_report.h"

namespace varve::server {
namespace {

constexpr Nanos kSkipReportPeriod = 10 * kSecond;
constexpr int kPromptSkipReports = 20;
constexpr size_t kRangesPerSkipReport = 200;

}  // namespace

SkipReport::SkipReport(const ShareDrop& blank, const std::function<void(const ShareDrop&)>& report)
    : report_(report), gathered_{blank, blank} {
  gathered_[1].cause = ShareDrop::Cause::kRejected;
}

void SkipReport::Add(const std::vector<FailedRange>& skipped, MonoTime now) {
  if (now >= period_end_) {
    period_end_ = now + kSkipReportPeriod;
    reports_ = 0;
  }
  for (const FailedRange& range : skipped) {
    ShareDrop& drop = gathered_[range.rejected ? 1 : 0];
    if (!drop.ranges.empty() && drop.ranges.back().second + 1 == range.first)
      drop.ranges.back().second = range.last;
    else
      drop.ranges.emplace_back(range.first, range.last);
    drop.records += range.last - range.first + 1;
    if (drop.ranges.size() == kRangesPerSkipReport) Report(drop);
  }
  if (reports_ < kPromptSkipReports) Flush();
}

void SkipReport::Flush() {
  for (ShareDrop& drop : gathered_)
    if (drop.records > 0) Report(drop);
}

void SkipReport::ReportDeleted(Offset first, Offset last, int64_t offsets) const {
  const ShareDrop& window = gathered_[0];
  if (report_)
    report_({window.group,
             window.topic,
             window.partition,
             ShareDrop::Cause::kDeleted,
             {{first, last}},
             offsets});
}

void SkipReport::Report(ShareDrop& drop) {
  if (report_) report_(drop);
  ++reports_;
  drop.ranges.clear();
  drop.records = 0;
}

std::optional<MonoTime> SkipReport::NextWork() const {
  return gathered_[0].records + gathered_[1].records > 0 ? std::optional(period_end_)
                                                         : std::nullopt;
}

}  // namespace varve::server
