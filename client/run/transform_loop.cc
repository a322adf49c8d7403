// Consumer::Transform: consumes, transforms and produces exactly once.
#include <algorithm>
#include <atomic>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "client/consumer/consumer_core.h"
#include "client/core/status_mapping.h"
#include "client/run/consumer_loops.h"
#include "client/run/transform_batch.h"
#include "client/run/transform_calls.h"
#include "client/run/transform_state.h"
#include "client/run/transform_stop_timer.h"
#include "client/run/transform_writer.h"
#include "common/base/text.h"
#include "varve/consumer.h"
#include "varve/stop_scope.h"

namespace varve {
namespace client {
namespace {

// A transaction takes no further input once its handlers have run this long, or sent this much.
// It begins no further poll after half of that, because putting records back drops what was fetched
// ahead.
constexpr Nanos kHandlingTimeOfTransaction = kSecond;
constexpr size_t kOutputOfTransaction = size_t{16} << 20;
constexpr size_t kPartitionsInMessage = 8;

std::string DescribeOffsets(const std::vector<PartitionOffset>& offsets) {
  std::string text;
  for (size_t i = 0; i < std::min(offsets.size(), kPartitionsInMessage); ++i)
    text += StrCat(i == 0 ? "" : ", ", "offset ", offsets[i].offset, " of ",
                   DescribePartition(offsets[i].partition));
  if (offsets.size() <= kPartitionsInMessage) return text;
  return StrCat(text, " and ", offsets.size() - kPartitionsInMessage, " more");
}

// The abort has settled the outcome of whatever has caused it.
Status ErrorOfLastAbort(const Status& cause) {
  StatusParts parts = cause.parts();
  if (HasReason(cause, Reason::OUTCOME_UNKNOWN))
    parts.reason = InfoOf(Reason::TRANSACTION_ABORTED).name;
  parts.message = StrCat("the last transaction was aborted, so the group gets its records again: ",
                         parts.message);
  parts.advice.clear();
  parts.outcome = RequestOutcome::kNotApplied;
  return WithDetails(Status(std::move(parts)), {{"transaction", "aborted"}});
}

// Everything runs on the thread that calls Transform. The handlers of a transaction run before
// anything is sent, so a slow one keeps no transaction open. A transaction takes the records that
// are waiting, and waits for none. Only its first poll calls the listener and revokes partitions.
class TransformLoop {
 public:
  TransformLoop(std::shared_ptr<ConsumerCore> consumer, TransactionOptions transactions,
                const TransformCalls::Handler& handler, const TransformOptions& options)
      : consumer_(std::move(consumer)),
        client_(*consumer_->reader().client()),
        options_(options),
        name_(StrCat("the transformation ", QuoteText(transactions.transactional_id))),
        stop_token_(CurrentStopToken() != nullptr ? *CurrentStopToken() : std::stop_token()),
        outage_(client_, name_),
        calls_(*consumer_, handler, options_, name_, [this] { return stopping(); }),
        timer_([this] { return stopping() && !handling_; }, RestoreMax(options.stop_timeout)),
        state_(*consumer_, options_.state_topic, options_.state_cache_bytes),
        writer_(consumer_, std::move(transactions), state_, timer_, outage_) {}

  Status Run();

 private:
  Status Turn();
  // Runs the handlers for these records, and for further ones that are waiting.
  Status FillBatch(Records records, ConsumerCore::LoopView view);
  // Puts back the records that are left for a later transaction.
  void HandleAll(const Records& records, const ConsumerCore::LoopView& view, MonoTime deadline);
  [[nodiscard]] size_t SizeOfNextPoll() const {
    return std::min(poll_size_, batch_limit_ - batch_.size());
  }
  // Returns whether the record is finished. After an error of its state, no further one may begin.
  bool HandleOne(const Records& records, size_t index);
  [[nodiscard]] size_t BytesOfTransaction() const { return batch_.bytes() + state_.added_bytes(); }
  Status StoreBatch();
  Status OnAborted(const TransformWriter::Outcome& outcome);
  Status ReportRewind(const Status& cause);
  // Thread-safe.
  [[nodiscard]] bool stopping() const {
    return consumer_->loop().stop_requested() || stop_token_.stop_requested() || failed_;
  }

  const std::shared_ptr<ConsumerCore> consumer_;
  ClientCore& client_;
  const TransformOptions options_;
  const std::string name_;
  const std::stop_token stop_token_;
  std::atomic<bool> handling_ = false;
  std::atomic<bool> failed_ = false;
  Status error_;  // of a record that the loop cannot get past; those before it are still stored
  Status last_abort_;  // its cause, until a transaction commits
  OutageReport outage_;
  TransformCalls calls_;
  TransformStopTimer timer_;
  TransformState state_;
  TransformWriter writer_;
  Status state_unavailable_;  // why the current batch can take no further record
  TransformBatch batch_;
  size_t poll_size_ = 1;  // It follows the handler's speed.
  // It falls after an abort, so that frequent aborts repeat little work, and doubles after commits.
  size_t batch_limit_ = SIZE_MAX;
  uint32_t aborts_in_a_row_ = 0;
};

Status TransformLoop::Run() {
  const StopScope uninterrupted({});
  const LoopControl::Thread member(consumer_->loop());
  Status result;
  while (result.ok() && !stopping()) result = Turn();
  writer_.Close();
  const Status closed = consumer_->EndLoop(timer_.Limit(kLoopCloseTimeout));
  if (result.ok()) result = error_;
  if (result.ok()) result = last_abort_.ok() ? closed : ErrorOfLastAbort(last_abort_);
  if (!result.ok()) client_.ReportProblem(StrCat(name_, " has ended: ", result.ToString()));
  return result;
}

Status TransformLoop::Turn() {
  Status prepared = writer_.Prepare();
  if (prepared.ok()) prepared = state_.Open();
  if (!prepared.ok()) {
    outage_.Note(prepared);
    return prepared.retryable() ? Status() : prepared;
  }
  consumer_->UpdateLoop({.throttled = calls_.WaitingPartitions()});
  ConsumerCore::LoopView view;
  Result<Records> records = PollWithoutThrowing(*consumer_, SizeOfNextPoll(), true, &view);
  if (!Consumer::CanContinue(records.status())) return records.status();
  calls_.ForgetOtherPartitions(view);
  state_.Follow(view);
  const bool idle = !records.ok() || records->empty();
  if (!records.ok() || (idle && aborts_in_a_row_ == 0)) outage_.Note(records.status());
  // Transaction markers and gaps move a position too.
  if (idle && !view.has_uncommitted) {
    consumer_->loop().Wait(calls_.NextRetry());
    return {};
  }
  if (idle) return StoreBatch();
  handling_ = true;
  Status status = FillBatch(std::move(*records), std::move(view));
  handling_ = false;
  // A record that has failed needs no transaction.
  if (status.ok() && batch_.size() > 0) status = StoreBatch();
  batch_.Clear();
  if (const Status cause = std::exchange(state_unavailable_, {}); !cause.ok()) {
    outage_.Note(cause);
    client_.Log(LogLevel::kInfo, StrCat(name_, " waits for its state: ", cause.ToString()));
    consumer_->loop().Wait(client_.Now() + 100 * kMillisecond);
  }
  return status;
}

Status TransformLoop::FillBatch(Records records, ConsumerCore::LoopView view) {
  const MonoTime deadline = client_.Now() + kHandlingTimeOfTransaction;
  while (!records.empty()) {
    const MonoTime began = client_.Now();
    const size_t bytes = BytesOfTransaction();
    HandleAll(records, view, deadline);
    if (records.size() == poll_size_ && client_.Now() - began < kHandlingTimeOfTransaction / 8 &&
        BytesOfTransaction() - bytes < kOutputOfTransaction / 8)
      poll_size_ *= 2;
    if (stopping() || !state_unavailable_.ok() || batch_.size() >= batch_limit_ ||
        BytesOfTransaction() >= kOutputOfTransaction / 2 ||
        client_.Now() >= deadline - kHandlingTimeOfTransaction / 2)
      break;
    Result<Records> more =
        consumer_->PollForLoop(SizeOfNextPoll(), true, &view, /*rebalances=*/false);
    if (!Consumer::CanContinue(more.status())) return more.status();
    records = more.ok() ? std::move(*more) : Records();
  }
  return {};
}

void TransformLoop::HandleAll(const Records& records, const ConsumerCore::LoopView& view,
                              MonoTime deadline) {
  std::map<TopicPartition, int64_t> left;  // the first unfinished record of each partition
  size_t calls = 0;
  bool full = false;
  for (size_t index = 0; index < records.size(); ++index) {
    const ReadRecord& record = records[index];
    if (!left.empty() && left.contains({std::string(record.topic), record.partition})) continue;
    full = full || (calls > 0 &&
                    (BytesOfTransaction() >= kOutputOfTransaction || client_.Now() >= deadline));
    if (!full && !stopping() && state_unavailable_.ok()) {
      ++calls;
      if (HandleOne(records, index)) continue;
    }
    left.insert({{std::string(record.topic), record.partition}, record.offset});
  }
  if (full) poll_size_ = std::max<size_t>(calls / 2, 1);
  if (left.empty()) return;
  ConsumerCore::LoopUpdate update{.throttled = calls_.WaitingPartitions()};
  for (const ConsumerMember::Holding& holding : view.partitions) {
    const auto at = left.find(holding.partition);
    if (at != left.end()) update.put_back.push_back({at->first, holding.seek_number, at->second});
  }
  consumer_->UpdateLoop(update);
}

bool TransformLoop::HandleOne(const Records& records, size_t index) {
  const Status selected = state_.Select(records, index);
  if (selected.retryable()) {
    state_unavailable_ = selected;
    return false;
  }
  const Result<bool> finished =
      selected.ok() ? calls_.Handle(records[index], batch_, state_) : Result<bool>(selected);
  if (finished.ok()) return *finished;
  error_ = finished.status();
  failed_ = true;
  return false;
}

Status TransformLoop::StoreBatch() {
  const Result<TransformWriter::Outcome> outcome = writer_.Store(batch_);
  if (!outcome.ok()) return outcome.status();
  last_abort_ = outcome->aborted_because;
  if (!last_abort_.ok()) return OnAborted(*outcome);
  outage_.Note({});
  aborts_in_a_row_ = 0;
  if (batch_.size() >= batch_limit_) batch_limit_ *= 2;
  calls_.OnCommitted();
  return {};
}

Status TransformLoop::OnAborted(const TransformWriter::Outcome& outcome) {
  const Status& cause = outcome.aborted_because;
  ++consumer_->loop().counters().aborts;
  state_.Clear();
  for (const auto& [input, refusal] : outcome.refusals)
    if (Status ended = calls_.NoteRefusal(batch_.IdOf(input), refusal); !ended.ok()) return ended;
  if (calls_.OnAborted() < batch_.size())
    if (Status reported = ReportRewind(cause); !reported.ok()) return reported;
  if (!outcome.refusals.empty()) {
    batch_limit_ = outcome.refusals.begin()->first + 1;
    return {};
  }
  // A slow link may be unable to store a full batch in time.
  if (batch_.size() > 0) batch_limit_ = (batch_.size() + 1) / 2;
  outage_.Note(cause);
  client_.Log(LogLevel::kWarning, StrCat(name_, " repeats a transaction: ", cause.ToString()));
  // The brokers are working, so a pause would not help.
  if (HasReason(cause, Reason::OFFSET_CONFLICT)) return {};
  const MonoTime resume =
      client_.Now() + std::min<Nanos>(aborts_in_a_row_++, 10) * 100 * kMillisecond;
  while (!stopping() && client_.Now() < resume) consumer_->loop().Wait(resume);
  return {};
}

Status TransformLoop::ReportRewind(const Status& cause) {
  const std::vector<PartitionOffset> offsets = batch_.FirstInputs();
  if (!options_.on_rewind && !state_.enabled())
    client_.ReportProblem(
        StrCat(name_, " rewinds to ", DescribeOffsets(offsets),
               ", so its handler gets records again; keep state in a state_topic, or "
               "set on_rewind to restore state that the handler keeps in memory. The cause is ",
               cause.ToString()));
  // The next poll tells the listener of the partitions that the member has really lost.
  std::vector<TopicPartition> held;
  for (const ConsumerMember::Holding& holding : consumer_->ViewForLoop().partitions) {
    if (std::ranges::binary_search(offsets, holding.partition, {}, &PartitionOffset::partition))
      held.push_back(holding.partition);
  }
  const RebalanceListener& listener = consumer_->options().listener;
  const char* called = "on_rewind";
  try {
    if (options_.on_rewind) options_.on_rewind(offsets);
    called = "a rebalance listener";
    if (!held.empty() && listener.lost) listener.lost(held);
    if (!held.empty() && listener.assigned) listener.assigned(held);
  } catch (...) {
    return CaughtException(called);
  }
  return {};
}

}  // namespace
}  // namespace client

inline namespace v0 {

Status Consumer::TransformLoop(
    const std::string& transactional_id,
    const std::function<Status(const ReadRecord&, TransformOutput&)>& handler,
    const TransformOptions& options) {
  TransactionOptions transactions{.transactional_id = transactional_id};
  // All output of a transaction fits, so Send never waits for memory during an outage.
  transactions.producer.buffer_bytes = 2 * client::kMostOutputOfOneCall;
  // A commit follows the sends at once and flushes them, so smaller batches would gain no time.
  transactions.producer.linger = std::chrono::milliseconds(100);
  Status status = transactions.Validate();
  if (status.ok()) status = client::RetryRule{options.retries, options.backoff}.Validate();
  if (status.ok() && client::RestoreMax(options.stop_timeout).count() < 0)
    status = client::Error(Reason::INVALID_CONFIG, "stop_timeout: must not be negative");
  if (status.ok() && core_->options().redelivery.probability > 0)
    status = client::Error(Reason::INVALID_CONFIG,
                           "redelivery: would make Transform store results twice");
  if (status.ok()) status = client::BeginConsumerLoop(*core_, options.dead_letter_topic, true);
  if (!status.ok()) return status;
  return client::TransformLoop(core_, std::move(transactions), handler, options).Run();
}

}  // namespace v0
}  // namespace varve
