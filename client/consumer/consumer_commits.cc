// ConsumerCore: what the program has finished, and its commits of that.
#include <algorithm>
#include <utility>

#include "client/consumer/consumer_core.h"
#include "client/core/blocking.h"
#include "client/core/status_mapping.h"
#include "common/base/text.h"

namespace varve::client {
namespace {

Status AwaitCommit(Answer<Status>& answer, std::chrono::milliseconds timeout) {
  auto status = answer.Wait(ToNanos(timeout));
  if (status) return *std::move(status);
  return Error(Reason::DEADLINE_EXCEEDED, "the offset commit did not complete within ",
               timeout.count(), " ms");
}

}  // namespace

Nanos ConsumerCore::ReviewReturned(ReturnedRecords::Occasion occasion) {
  const ReturnedRecords::Verdict verdict = returned_records_.Review(occasion, core_->Now());
  member_.SetUnfinished(verdict.unfinished);
  const auto is_current = [this](const MemberPosition& at) { return member_.IsCurrent(at); };
  if (open_transaction_ != 0 && transaction_refusal_.ok() &&
      std::ranges::any_of(verdict.with_output, is_current)) {
    transaction_refusal_ =
        Error(Reason::TRANSACTION_ABORTED,
              "a loop has ended at a record whose output may be in the transaction, and would be "
              "stored twice; leave the loop before the work on a record, or limit the Poll with "
              "SetMaxPollRecords");
    core_->ReportProblem(
        StrCat("group ", QuoteText(options_.group),
               " cannot commit its transaction: ", transaction_refusal_.message()));
  }
  const MemberPosition* first = nullptr;
  for (const MemberPosition& position : verdict.again)
    if (member_.PutBack(position) && first == nullptr) first = &position;
  if (first == nullptr) return 0;
  Changed();
  return ReportRepeat(*first);
}

Nanos ConsumerCore::ReportRepeat(const MemberPosition& record) {
  const RepeatedRecord::Repeat repeat = repeated_.Note(record, core_->Now());
  const std::string group = StrCat("group ", QuoteText(options_.group));
  const std::string where =
      StrCat("offset ", record.offset, " of ", DescribePartition(record.partition));
  if (repeat.times == 1)
    core_->Log(LogLevel::kWarning,
               StrCat(group, " returns ", where, " again, because a loop has left it unfinished"));
  if (repeat.report)
    core_->ReportProblem(StrCat(group, " does not get past ", where, ": a loop has ended at it ",
                                repeat.times,
                                " times, so it is unfinished; to pass it, catch the "
                                "exception inside the loop and do not break"));
  return repeat.pause;
}

void ConsumerCore::RemindOfCommit() {
  core_->ReportProblem(StrCat(
      "the consumer of group ", QuoteText(options_.group),
      " has returned records and committed none, so the group will get them again; call Commit "
      "when they are processed, use Run, or set auto_commit = true (auto_commit = false turns this "
      "message off)"));
}

Status ConsumerCore::NotHeld(const TopicPartition& partition) {
  return WithPartition(NotAssignedToMember(Reason::PARTITION_NOT_HELD, partition), partition);
}

void ConsumerCore::Commit(std::optional<std::vector<PartitionOffset>> named,
                          CommitQueue::Done done) {
  for (size_t i = 0; named && i < named->size(); ++i) {
    const Status invalid = CheckUtf8("the metadata of an offset", (*named)[i].metadata);
    if (invalid.ok()) continue;
    if (done) Post([done = std::move(done), invalid](ConsumerCore&) { done(invalid); });
    return;
  }
  std::lock_guard lock(mutex_);
  const bool all = !named;
  if (const Status refused = CheckNoLoop("Commit"); !refused.ok()) {
    if (done) Post([done = std::move(done), refused](ConsumerCore&) { done(refused); });
    return;
  }
  reminder_.OnCommit();
  (void)core_->outputs().TakeReceivedLoss(outputs_);  // The program means to pass it.
  if (all) ReviewReturned(ReturnedRecords::Occasion::kCommit);
  std::vector<PartitionOffset> offsets = all ? member_.DeliveredOffsets() : *std::move(named);
  const std::optional<TopicPartition> lost = all ? member_.lost_uncommitted() : std::nullopt;
  Status refused = lost ? NotHeld(*lost) : Status();
  std::erase_if(offsets, [&](const PartitionOffset& offset) {
    const bool held = member_.MayCommit(offset.partition);
    if (held && !member_.SkipsRepeated(offset)) return false;
    if (refused.ok()) refused = held ? failed_output_ : NotHeld(offset.partition);
    return true;
  });
  if (!refused.ok() && done && !lifecycle_.closing())
    done = [done = std::move(done), refused](const Status& rest) {
      done(rest.ok() ? refused : rest);
    };
  if (!lifecycle_.closing()) {
    member_.Commit(std::move(offsets), std::move(done));
  } else if (done) {
    Post([done = std::move(done)](ConsumerCore&) { done(Closed("consumer")); });
  }
  CommitsChanged();
}

void ConsumerCore::CommitAsync(std::optional<std::vector<PartitionOffset>> offsets,
                               CommitQueue::Done done) {
  if (!done) return Commit(std::move(offsets), nullptr);
  Commit(std::move(offsets),
         reader_->callbacks().Track([&core = *core_, done = std::move(done)](const Status& status) {
           core.RunCallback("the callback of CommitAsync", [&] { done(status); });
         }));
}

Status ConsumerCore::CommitAndWait(std::optional<std::vector<PartitionOffset>> offsets,
                                   std::chrono::milliseconds timeout) {
  if (core_->executor().InExecutor())
    return Error(Reason::INVALID_REQUEST, "Commit blocks; use CommitAsync in a callback");
  if (Status status = core_->CheckCaller(); !status.ok()) return status;
  auto answer = std::make_shared<Answer<Status>>();
  Commit(std::move(offsets), [answer](const Status& status) { answer->Set(status); });
  return OrInterrupted(AwaitCommit(*answer, timeout));
}

uint64_t ConsumerCore::BeginTransaction() {
  std::lock_guard lock(mutex_);
  if (open_transaction_ != 0) {
    member_.OnTransactionEnd(false);
    // The program may send results of records that it still has, and would then get them again.
    if (returned_records_.AnyAlive()) member_.NoteLostRecords();
    Changed();
  }
  transaction_refusal_ = {};
  returned_records_.ForgetOutput();
  return open_transaction_ = ++transactions_;
}

void ConsumerCore::NoteTransactionOutput() {
  const std::lock_guard lock(mutex_);
  returned_records_.NoteOutput();
}

Status ConsumerCore::CommitWithin(uint64_t number, OffsetTransaction transaction, bool has_records,
                                  std::chrono::milliseconds timeout) {
  auto answer = std::make_shared<Answer<Status>>();
  {
    std::lock_guard lock(mutex_);
    if (Status status = lifecycle_.Check(); !status.ok()) return status;
    if (number != open_transaction_)
      return Error(Reason::TRANSACTION_ABORTED,
                   "another producer has begun a transaction with the same consumer");
    if (member_.HasLostRecords())
      return Error(
          Reason::PARTITION_NOT_HELD,
          "partitions whose records are in this transaction were assigned to another member");
    if (!loop_.running() && has_records && member_.awaits_poll())
      return Error(Reason::TRANSACTION_ABORTED,
                   "the consumer has returned no record since an abort moved it back, so this "
                   "transaction may repeat work on records that will come again; poll them again, "
                   "and send output that has no input in a transaction without the consumer");
    reminder_.OnCommit();
    (void)core_->outputs().TakeReceivedLoss(outputs_);
    if (!loop_.running()) ReviewReturned(ReturnedRecords::Occasion::kTransaction);
    if (!transaction_refusal_.ok())
      return Error(Reason::TRANSACTION_ABORTED, transaction_refusal_.message());
    member_.CommitWithin(std::move(transaction),
                         [answer](const Status& status) { answer->Set(status); });
    Changed();
  }
  return AwaitCommit(*answer, timeout);
}

void ConsumerCore::OnTransactionEnd(uint64_t number, bool committed) {
  std::lock_guard lock(mutex_);
  if (number != open_transaction_) return;
  open_transaction_ = 0;
  member_.OnTransactionEnd(committed);
  Changed();
}

}  // namespace varve::client
