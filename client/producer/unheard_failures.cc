#include "client/producer/unheard_failures.h"

#include <algorithm>

#include "client/core/status_mapping.h"
#include "client/producer/record_sender.h"
#include "common/base/strings.h"

namespace varve::client {

UnheardFailures::~UnheardFailures() {
  if (holds_back_commits_) core_->outputs().RemoveProducer(this);
}

void UnheardFailures::HoldBackCommits(std::function<void(ClientOutputs::Done)> await_reports) {
  holds_back_commits_ = true;
  core_->outputs().AddProducer(this, std::move(await_reports));
}

void UnheardFailures::UpdateUnread(RecordSender* sender,
                                   const std::function<void(UnreadFailures&)>& update) {
  if (sender != nullptr && sender->is_scope()) return update(sender->unread());
  if (holds_back_commits_) core_->outputs().UpdateWatches(update);
}

Status UnheardFailures::AddReturned(RecordSender* caller, const Status& error) {
  Status unexamined(error.parts());
  if (LogSinkScope::Active()) return unexamined;
  UpdateUnread(caller, [&](UnreadFailures& to) { to.AddReturned(unexamined, core_->Now()); });
  return unexamined;
}

void UnheardFailures::Add(const OriginRun& run, const Status& error) {
  const RecordOrigin& origin = run.origin;
  if (origin.reported_by == ReportedBy::kSendSync) return;  // It calls AddReturned.
  if (!origin.from_log_sink)
    UpdateUnread(origin.sender, [&](UnreadFailures& to) { to.Add(error); });
  if (origin.reported_by == ReportedBy::kCallback) return;
  const std::lock_guard lock(mutex_);
  if (origin.sender != nullptr) origin.sender->AddFailure(*this, run, error);
  if (origin.sender != nullptr && origin.sender->is_scope()) return;
  shared_.Add(origin.ticket.awaited_from, error, run.records);
  only_from_log_sink_ = origin.from_log_sink && (only_from_log_sink_ || unreported_.empty());
  unreported_.Add(origin.ticket.awaited_from, error, run.records);
  ScheduleReport();
}

Status UnheardFailures::TakeForFlush(RecordSender* caller, FlushNumber flush) {
  const std::lock_guard lock(mutex_);
  return TakeFor(caller, flush).ToStatus();
}

Status UnheardFailures::TakeForClose(RecordSender* caller, const Status& waited) {
  Status failed = TakeForFlush(caller, kLastFlush);
  if (failed.ok()) return waited;
  if (waited.ok()) return failed;
  return WithDetails(waited, {{"failed_records", std::string(failed.Detail("failed_records"))}});
}

FailureTally UnheardFailures::TakeFor(RecordSender* caller, FlushNumber flush) {
  FailureTally failures = caller == nullptr ? FailureTally() : caller->TakeFailures(*this, flush);
  if (caller != nullptr && !caller->is_scope()) {
    if (first_remembered_ > 0) failures.TakeUpTo(first_remembered_ - 1);
    // The thread's later failures are still in shared_, and must not count twice.
    failures = first_unflushed_ > 0 ? failures.TakeUpTo(first_unflushed_ - 1) : FailureTally();
  }
  failures.Add(TakeShared(flush));
  return failures;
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
