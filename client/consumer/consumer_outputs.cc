// ConsumerCore: keeps a commit from passing an input whose output the client has failed to store.
#include <utility>

#include "client/consumer/consumer_core.h"
#include "client/core/status_mapping.h"
#include "common/base/text.h"

namespace varve::client {
namespace {

// It has no details, because "topic" and "partition" would seem to name the input.
Status FailedOutputError(const Status& failure) {
  return Status(
      {.reason = std::string(failure.reason()),
       .message = StrCat("the offsets were not committed, because a record that this client has "
                         "sent was not stored: ",
                         failure.message()),
       .advice = "The records since the last commit are delivered again. To go on without a failed "
                 "record, check the results of Send and Flush on the thread that sends or commits. "
                 "A handler must do so in every call that sends, and concurrent handlers on the "
                 "thread that sends. Give unrelated producers their own Client.",
       .retryable = failure.retryable(),
       .outcome = RequestOutcome::kNotApplied});
}

}  // namespace

void ConsumerCore::CommitAfterOutputs(const CommitQueue::Request& request) {
  Lock lock(mutex_);
  const bool passes_records = member_.PassesRecords(request.offsets);
  lock.unlock();
  if (!passes_records) return SendCommit(request);
  const auto resume = IfAlive([request](ConsumerCore& self) {
    if (self.CheckOutputs(request.number)) self.SendCommit(request);
  });
  core_->outputs().WhenReported([mailbox = core_->mailbox(), resume] { mailbox->Post(resume); });
}

bool ConsumerCore::CheckOutputs(uint64_t request) {
  const std::lock_guard lock(mutex_);
  if (!member_.commits().IsInFlight(request)) return false;
  const auto failure = core_->outputs().FirstFailure(outputs_, handlers_);
  if (!failure) return true;
  const Status error = FailedOutputError(failure->error);
  NoteLastCommit(error);
  member_.commits().FailUnsent(error);
  // An automatic commit may come just before the program's Flush, and is repeated anyway.
  const bool may_wait = commits_by_itself() && !lifecycle_.closing() &&
                        core_->Now() - failure->since < core_->problem_delays().unflushed_failure;
  if (!may_wait) {
    core_->outputs().Forget(outputs_);
    member_.RepeatUncommitted();
    failed_output_ = transaction_refusal_ = error;
    if (commits_by_itself()) next_error_ = loop_.running() ? NotRetryable(error) : error;
    core_->ReportProblem(StrCat("group ", QuoteText(options_.group), ": ", error.ToString()));
  }
  Changed();
  return false;
}

bool ConsumerCore::RepeatInputOfLoss() {
  const Status loss = core_->outputs().TakeReceivedLoss(outputs_);
  if (loss.ok() || commits_by_itself() || !member_.HasUncommittedRecords()) return false;
  member_.RepeatUncommitted();
  failed_output_ = transaction_refusal_ = FailedOutputError(loss);
  core_->ReportProblem(StrCat("group ", QuoteText(options_.group),
                              " returns the records since its last commit again, because a record "
                              "that this client has sent was not stored: ",
                              loss.message(),
                              "; to go on without it, commit before the next Poll, or give an "
                              "unrelated producer its own Client"));
  Changed();
  return true;
}

void ConsumerCore::ForgetUnrelatedFailures() {
  if (core_->outputs().FirstFailure(outputs_) && !member_.HasUncommittedRecords())
    core_->outputs().Forget(outputs_);
}

}  // namespace varve::client
