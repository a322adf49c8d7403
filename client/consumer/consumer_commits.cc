// ConsumerCore: what the program has finished, and its commits of that.
#include <algorithm>
#include <utility>

#include "client/consumer/consumer_core.h"
#include "client/core/blocking.h"
#include "client/core/status_mapping.h"
#include "common/base/text.h"

namespace varve::client {
namespace {

constexpr Nanos kUnfinishedReportInterval = 60 * kSecond;

Status AwaitCommit(Answer<Status>& answer, std::chrono::milliseconds timeout) {
  auto status = answer.Wait(ToNanos(timeout));
  if (status) return *std::move(status);
  return Error(Reason::DEADLINE_EXCEEDED, "the offset commit did not complete within ",
               timeout.count(), " ms");
}

}  // namespace

void ConsumerCore::Finish(header_internals::RecordNames names) {
  if (core_->inherited()) return;
  const std::lock_guard lock(mutex_);
  unfinished_.Finish(names);
  if (std::ranges::any_of(names, [](const auto& name) { return name.receipt == 0; }))
    ReportUnfinished(
        "a record cannot be named as finished, because no Poll of a Consumer has returned it; name "
        "the polled record, or a copy that has its receipt");
}

void ConsumerCore::ReviewUnfinished() {
  if (driver_ != Driver::kProgram) return;
  member_.SetUnfinished(unfinished_.Review(member_, core_->Now()));
  member_.Processed();
}

void ConsumerCore::ReportUnfinished(std::string_view problem) {
  if (core_->Now() < next_unfinished_report_) return;
  next_unfinished_report_ = core_->Now() + kUnfinishedReportInterval;
  core_->ReportProblem(StrCat("group ", QuoteText(options_.group), ": ", problem));
}

void ConsumerCore::RemindOfCommit() {
  core_->ReportProblem(StrCat(
      "the consumer of group ", QuoteText(options_.group),
      " has returned records and committed none, so the group will get them again; pass them "
      "to Commit when they are finished, use Run, or set auto_commit = true (auto_commit = false "
      "turns this message off)"));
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
  if (all) ReviewUnfinished();
  std::vector<PartitionOffset> offsets = all ? member_.DeliveredOffsets() : *std::move(named);
  const std::optional<TopicPartition> lost = all ? member_.lost_uncommitted() : std::nullopt;
  Status refused = lost ? NotHeld(*lost) : Status();
  std::erase_if(offsets, [&](const PartitionOffset& offset) {
    const bool held = member_.MayCommit(offset.partition);
    if (held && !member_.SkipsRepeated(offset)) return false;
    if (refused.ok()) refused = held ? failed_output_ : NotHeld(offset.partition);
    return true;
  });
  if (!all) {
    for (const PartitionOffset& at : offsets) unfinished_.FinishBelow(at.partition, at.offset);
  } else if (refused.ok() && !lifecycle_.closing()) {
    refused = unfinished_.CheckCommit(core_->Now());
    if (!refused.ok()) ReportUnfinished(refused.ToString());
  }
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
  return ErrorOfChange(OrInterrupted(AwaitCommit(*answer, timeout)));
}

uint64_t ConsumerCore::BeginTransaction() {
  std::lock_guard lock(mutex_);
  if (open_transaction_ != 0) {
    ReviewUnfinished();
    member_.OnTransactionEnd(false);
    // The program may send results of its unfinished records, and would then get them again.
    if (!unfinished_.empty()) member_.NoteLostRecords();
    Changed();
  }
  transaction_refusal_ = {};
  return open_transaction_ = ++transactions_;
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
    if (!transaction_refusal_.ok())
      return Error(Reason::TRANSACTION_ABORTED, transaction_refusal_.message());
    ReviewUnfinished();
    if (Status status = unfinished_.CheckTransaction(); !status.ok()) {
      ReportUnfinished(status.ToString());
      return status;
    }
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
