#include "client/run/job_triage.h"

#include <algorithm>
#include <chrono>

#include "client/run/handler_failures.h"

namespace varve::client {
namespace {

// A worker learns only whether an attempt is the last, so that one has this number for the rule.
constexpr int64_t kLastAttempt = int64_t{1} << 32;
constexpr Nanos kOutageTurnInterval = 50 * kMillisecond;
// A job whose failure does not count returns to the head of the queue. Its delay doubles each
// time, so that the worker also gets past a long run of jobs that are really bad.
constexpr Nanos kShortestUncountedDelay = kSecond;
constexpr Nanos kLongestUncountedDelay = 30 * kSecond;

}  // namespace

JobTriage::JobTriage(bool reports_outages)
    : rule_(kLastAttempt, std::chrono::seconds(1), reports_outages) {}

Nanos JobTriage::TakeTurn(MonoTime now) {
  if (!rule_.in_outage()) return 0;
  if (now < next_turn_) return next_turn_ - now;
  next_turn_ = now + kOutageTurnInterval;
  return 0;
}

JobTriage::Job JobTriage::Begin(const QueueDelivery& delivery) const {
  return {delivery.number, delivery.attempt, delivery.fate, rule_.Begin(),
          delivery.attempt > 1 || failed_.contains(delivery.number)};
}

bool JobTriage::Succeed(const Job& job, MonoTime now) {
  const auto failed = failed_.extract(job.number);
  return rule_.Succeed(job.call, failed ? &failed.mapped().history : nullptr, now);
}

JobTriage::Verdict JobTriage::Fail(const Job& job, const Status& error, bool stopping,
                                   MonoTime now) {
  using Action = QueueSettlement::Action;
  if (IsPermanentFailure(error)) {
    failed_.erase(job.number);
    return {{Action::kReject}};
  }
  if (stopping) return {{.action = Action::kRelease, .uncounted = true}};
  if (failed_.size() >= kMaxFailedJobs && !failed_.contains(job.number))
    failed_.erase(failed_.begin());
  auto& [history, delay] = failed_[job.number];
  history.counted = job.fate == QueueDelivery::Fate::kRetried ? job.attempt - 1 : kLastAttempt;
  history.lost_if_given_up = job.fate == QueueDelivery::Fate::kDropped;
  const OutageRule::Verdict verdict = rule_.reports_outages() && IsOutageOfCluster(error)
                                          ? rule_.ReportOutage(history, now, /*random=*/0)
                                          : rule_.Fail(history, error, now, /*random=*/0);
  if (verdict.gives_up) failed_.erase(job.number);
  if (verdict.counts) return {{Action::kRelease}};
  delay = std::clamp(2 * delay, kShortestUncountedDelay, kLongestUncountedDelay);
  return {{Action::kRelease, std::chrono::milliseconds(delay / kMillisecond), /*uncounted=*/true},
          verdict.outage_began};
}

}  // namespace varve::client
