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

void UnheardFailures::UpdateWatches(const std::function<void(UnreceivedFailures&)>& update) {
  if (holds_back_commits_) core_->outputs().UpdateWatches(update);
}

void UnheardFailures::HoldBack(ThreadNumber sender, FlushNumber flush, Moment sent,
                               const Status& error) {
  const UnreceivedFailures::Span pending{sent, core_->outputs().EndMoment()};
  UpdateWatches([&](UnreceivedFailures& watch) {
    watch.Add({this, sender}, flush, error, core_->Now(), pending);
  });
}

void UnheardFailures::AddCalledBack(const RecordOrigin& origin, const Status& error) {
  if (origin.from_log_sink) return;
  const FlushNumber flush = origin.ticket.awaited_from;
  const UnreceivedFailures::Source source{this, origin.thread, /*called_back=*/true};
  const UnreceivedFailures::Span pending{origin.sent, core_->outputs().EndMoment()};
  const auto add = [&](UnreceivedFailures& to) {
    to.Add(source, flush, error, core_->Now(), pending);
  };
  if (origin.sender == nullptr || !origin.sender->UpdateUnreceived(add)) UpdateWatches(add);
}

Status UnheardFailures::AddRefusal(RecordSender* caller, const Status& error) {
  Status unexamined(error.parts());
  if (LogSinkScope::Active()) return unexamined;
  const auto add = [&](UnreceivedFailures& to) { to.AddRefusal(unexamined, core_->Now()); };
  if (caller == nullptr || !caller->UpdateUnreceived(add)) UpdateWatches(add);
  return unexamined;
}

void UnheardFailures::Add(const OriginRun& run, const Status& error) {
  const std::lock_guard lock(mutex_);
  const RecordOrigin& origin = run.origin;
  if (origin.sender != nullptr && origin.sender->AddFailure(*this, run, error)) return;
  shared_.Add(origin.ticket.awaited_from, error, run.records);
  if (!origin.from_log_sink) {
    HoldBack(origin.thread, origin.ticket.awaited_from, origin.sent, error);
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
  HoldBack(ThreadNumber::kNone, failures.first_flush(), /*sent=*/0, failures.ToStatus());
  only_from_log_sink_ = false;
  unreported_.Add(failures);
  ScheduleReport();
}

Status UnheardFailures::TakeForFlush(RecordSender* caller, FlushNumber flush,
                                     std::optional<MonoTime> scope_began) {
  const std::lock_guard lock(mutex_);
  if (caller == nullptr || !caller->is_scope()) {
    const FlushNumber threads_from = shared_.first_flush();
    return HandToProgram(caller, flush, TakeForThread(caller, flush).ToStatus(), threads_from);
  }
  const FailureTally own = caller->TakeFailures(*this, flush);
  if (own.empty() && scope_began && latest_of_thread_at_ >= *scope_began)
    return HandToProgram(caller, flush, latest_of_thread_.ToStatus(), 0);
  return HandToProgram(caller, flush, own.ToStatus(), std::nullopt);
}

Status UnheardFailures::TakeForClose(RecordSender* caller, const Status& waited) {
  const std::lock_guard lock(mutex_);
  const FlushNumber threads_from = shared_.first_flush();
  FailureTally failures;
  if (caller != nullptr && caller->is_scope()) {
    failures = caller->TakeFailures(*this, kLastFlush);
    failures.Add(TakeShared(kLastFlush));
  } else {
    failures = TakeForThread(caller, kLastFlush);
  }
  Status result = failures.empty() ? waited : failures.ToStatus();
  if (!waited.ok() && !failures.empty())
    result =
        WithDetails(waited, {{"failed_records", std::string(result.Detail("failed_records"))}});
  return HandToProgram(caller, kLastFlush, result, threads_from);
}

FailureTally UnheardFailures::TakeForThread(RecordSender* caller, FlushNumber flush) {
  FailureTally own = caller == nullptr ? FailureTally() : caller->TakeFailures(*this, flush);
  if (first_remembered_ > 0) own.TakeUpTo(first_remembered_ - 1);
  // The caller's later failures are still in shared_, and must not count twice.
  FailureTally failures =
      first_unflushed_ > 0 ? own.TakeUpTo(first_unflushed_ - 1) : FailureTally();
  failures.Add(TakeShared(flush));
  return failures;
}

Status UnheardFailures::HandToProgram(RecordSender* caller, FlushNumber flush, const Status& result,
                                      std::optional<FlushNumber> threads_from) {
  // Without a caller, a destructor is closing the producer, and the program gets no result.
  if (caller == nullptr || !holds_back_commits_) return result;
  Status returned = result.ok() ? result : AddRefusal(caller, result);
  const FlushNumber from = result.ok() ? kLastFlush : threads_from.value_or(kLastFlush);
  const auto receive = [&](UnreceivedFailures& failures) {
    failures.OnFlushed(this, flush, caller->thread(), from);
    if (caller->is_scope()) failures.OnFlushed(this, flush, caller->committer(), from);
  };
  caller->UpdateUnreceived(receive);
  if (threads_from) UpdateWatches(receive);
  return returned;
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
