#include "server/partition/log/reached_limit.h"

#include "common/base/error.h"
#include "common/base/text.h"

namespace varve::server {
namespace {

constexpr Nanos kLimitShownFor = 300 * kSecond;
constexpr Nanos kLimitReportInterval = 60 * kSecond;
constexpr size_t kMaxLimitCauseBytes = 1024;

}  // namespace

void ReachedLimit::Note(const absl::Status& status) {
  if (status.ok()) return;
  if (const Reason reason = ReasonOf(status);
      reason != Reason::OVERLOADED && reason != Reason::GROUP_FULL)
    return;
  const MonoTime now = clock_.Now();
  if (now >= shown_until_) since_ = now;
  shown_until_ = now + kLimitShownFor;
  cause_ = EscapeText(MessageOf(status), kMaxLimitCauseBytes);
  if (now < next_report_ || !limits_->options.report_reached) return;
  next_report_ = now + kLimitReportInterval;
  limits_->options.report_reached(group_, cause_);
}

void ReachedLimit::AddCondition(std::vector<Condition>* out) const {
  if (const MonoTime now = clock_.Now(); now < shown_until_)
    out->push_back({ConditionCode::kClientLimitReached, now - since_, cause_, NodeId{}, group_});
}

}  // namespace varve::server
