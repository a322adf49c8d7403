#include "server/cluster/call_retries.h"

#include <algorithm>

#include "common/base/error.h"
#include "common/base/error_outcome.h"

namespace varve::server {

bool IsLeaderChange(const absl::Status& error) {
  const Reason reason = ReasonOf(error);
  return reason == Reason::NOT_LEADER || reason == Reason::LEADER_UNKNOWN ||
         reason == Reason::STARTING || reason == Reason::SHUTTING_DOWN ||
         reason == Reason::UNAVAILABLE || reason == Reason::OFFSET_NOT_AVAILABLE;
}

bool CallRetries::IsSafe(const absl::Status& error) const {
  return repeat_ != Repeat::kNever || OutcomeOf(error) == Outcome::NOT_APPLIED;
}

void CallRetries::NoteFailure(MonoTime now, const absl::Status& error) {
  next_attempt_ = now + next_pause();
  if (failures_++ == 0) first_failure_ = now;
  if (repeat_ != Repeat::kReadOnly && OutcomeOf(error) == Outcome::UNKNOWN) in_doubt_ = true;
}

Nanos CallRetries::next_pause() const {
  return std::min((5 * kMillisecond) << std::min<uint64_t>(failures_, 6), 200 * kMillisecond);
}

Nanos CallRetries::FailingFor(MonoTime now) const {
  return failures_ == 0 ? 0 : now - first_failure_;
}

absl::Status CallRetries::FinalError(const absl::Status& last) const {
  const ErrorInfo& info = InfoOf(ReasonOf(last));
  if (in_doubt_ && info.outcome == Outcome::NOT_APPLIED && info.retryable)
    return MakeError(Reason::OUTCOME_UNKNOWN,
                     "an attempt got no answer, and the last one failed: ", MessageOf(last));
  if (in_doubt_) return AfterUnknownOutcome(last);
  if (info.reason != Reason::NOT_LEADER) return last;
  return MakeError(Reason::LEADER_UNKNOWN, "the leader is changing: ", MessageOf(last));
}

}  // namespace varve::server
