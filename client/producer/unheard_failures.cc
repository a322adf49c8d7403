#include "client/producer/unheard_failures.h"

#include <algorithm>

#include "client/producer/record_sender.h"
#include "common/base/strings.h"

namespace varve::client {

void UnheardFailures::Add(const OriginRun& run, const Status& error) {
  const std::lock_guard lock(mutex_);
  const RecordOrigin& origin = run.origin;
  if (origin.sender != nullptr && origin.sender->AddFailure(*this, run, error)) return;
  shared_.Add(origin.ticket.awaited_from, error, run.records);
  if (!origin.from_log_sink) {
    latest_of_thread_ = {};
    latest_of_thread_.Add(origin.ticket.awaited_from, error, run.records);
    latest_of_thread_at_ = core_->Now();
  }
  only_from_log_sink_ = origin.from_log_sink && (only_from_log_sink_ || unreported_.empty());
  unreported_.Add(origin.ticket.awaited_from, error, run.records);
  ScheduleReport();
}

void UnheardFailures::Adopt(const FailureTally& failures) {
  const std::lock_guard lock(mutex_);
  shared_.Add(failures);
  only_from_log_sink_ = false;
  unreported_.Add(failures);
  ScheduleReport();
}

Status UnheardFailures::TakeForFlush(RecordSender* caller, FlushNumber flush) {
  const std::lock_guard lock(mutex_);
  FailureTally own = caller == nullptr ? FailureTally() : caller->TakeFailures(*this, flush);
  if (caller != nullptr && caller->is_scope()) return own.ToStatus();
  if (first_remembered_ > 0) own.TakeUpTo(first_remembered_ - 1);
  // The caller's later failures are still in shared_, and must not count twice.
  FailureTally failures =
      first_unflushed_ > 0 ? own.TakeUpTo(first_unflushed_ - 1) : FailureTally();
  failures.Add(TakeShared(flush));
  return failures.ToStatus();
}

Status UnheardFailures::ThreadFailureSince(MonoTime since) {
  const std::lock_guard lock(mutex_);
  return latest_of_thread_at_ >= since ? latest_of_thread_.ToStatus() : Status();
}

Status UnheardFailures::TakeForClose(RecordSender* caller) {
  if (caller == nullptr || !caller->is_scope()) return TakeForFlush(caller, kLastFlush);
  const std::lock_guard lock(mutex_);
  FailureTally failures = caller->TakeFailures(*this, kLastFlush);
  failures.Add(TakeShared(kLastFlush));
  return failures.ToStatus();
}

void UnheardFailures::Forget(FlushNumber flush) {
  const std::lock_guard lock(mutex_);
  TakeShared(flush);
  first_remembered_ = flush + 1;
}

FailureTally UnheardFailures::TakeShared(FlushNumber flush) {
  first_unflushed_ = std::max(first_unflushed_, flush == kLastFlush ? flush : flush + 1);
  unreported_.TakeUpTo(flush);
  return shared_.TakeUpTo(flush);
}

void UnheardFailures::ScheduleReport() {
  if (!reports_problems_ || std::exchange(report_scheduled_, true)) return;
  After(std::max(core_->problem_delays().unflushed_failure, next_report_ - core_->Now()),
        &UnheardFailures::Report);
}

void UnheardFailures::Report() {
  std::unique_lock lock(mutex_);
  report_scheduled_ = false;
  const Status failure = std::exchange(unreported_, {}).ToStatus();
  if (failure.ok()) return;
  next_report_ = core_->Now() + core_->problem_delays().between_failures;
  const LogSinkScope scope(only_from_log_sink_);
  lock.unlock();
  core_->ReportProblem(StrCat("no callback or Flush has received this error: ", failure.message()));
}

}  // namespace varve::client
