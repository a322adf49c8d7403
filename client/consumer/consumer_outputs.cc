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
                 "record, send it with SendSync and check the result. A handler's other threads "
                 "must send through its Output. Create an unrelated producer with holds_commits = "
                 "false.",
       .retryable = failure.retryable(),
       .outcome = RequestOutcome::kNotApplied});
}

}  // namespace

std::function<void(const Status&)> ConsumerCore::HoldCommits() {
  return [write = core_->outputs().BeginWrite(), watch = outputs_](const Status& status) {
    if (!status.ok()) watch->Add(status);
  };
}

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
  const auto failure = outputs_->First();
  if (!failure) return true;
  const Status error = FailedOutputError(failure->error);
  NoteLastCommit(error);
  member_.commits().FailUnsent(error);
  // An automatic commit may come just before the program reads a result, and is repeated anyway.
  const bool may_wait =
      commits_by_itself() && !lifecycle_.closing() && failure->returned_at &&
      core_->Now() - *failure->returned_at < core_->problem_delays().unflushed_failure;
  if (!may_wait) {
    outputs_->Clear();
    member_.RepeatUncommitted();
    failed_output_ = transaction_refusal_ = error;
    if (commits_by_itself()) next_error_ = loop_.running() ? NotRetryable(error) : error;
    core_->ReportProblem(StrCat("group ", QuoteText(options_.group), ": ", error.ToString()));
  }
  Changed();
  return false;
}

}  // namespace varve::client
