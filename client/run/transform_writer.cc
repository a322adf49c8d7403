#include "client/run/transform_writer.h"

#include <algorithm>
#include <utility>

#include "client/core/status_mapping.h"
#include "varve/stop_scope.h"

namespace varve::client {
namespace {

using SessionState = TransactionSession::State;

// The loop notes an outage between calls of this length. One frozen broker uses up 3 s of it.
constexpr std::chrono::seconds kTransactionCallTimeout{5};

// Whether another transaction with the same records may succeed.
bool MayRepeatTransaction(const Status& status) {
  static constexpr Reason kPassing[] = {
      Reason::TRANSACTION_ABORTED,       Reason::PARTITION_NOT_HELD,  Reason::UNKNOWN_MEMBER,
      Reason::UNKNOWN_TRANSACTION,       Reason::PRODUCER_STATE_LOST, Reason::OUT_OF_ORDER_SEQUENCE,
      Reason::INVALID_TRANSACTION_STATE, Reason::OFFSET_CONFLICT};
  return status.retryable() || std::ranges::count(kPassing, ReasonBehind(status)) > 0;
}

// A partition also answers PRODUCER_FENCED after a timeout. Only the abort shows what that means.
bool IsRefusalOfOutput(const Status& status) {
  const Reason reason = ReasonBehind(status);
  return !MayRepeatTransaction(status) && reason != Reason::PRODUCER_FENCED &&
         reason != Reason::SHUTTING_DOWN;
}

Status UnconfirmedTransaction(const Status& last) {
  return ErrorOfWrite(
      Error(Reason::DEADLINE_EXCEEDED,
            "the brokers have not confirmed the last transaction within stop_timeout; unless "
            "it has committed, the group gets its records again: ",
            last.message()));
}

}  // namespace

TransformWriter::TransformWriter(std::shared_ptr<ConsumerCore> consumer, TransactionOptions options,
                                 TransformState& state, const TransformStopTimer& timer,
                                 OutageReport& outage)
    : consumer_(std::move(consumer)),
      options_(std::move(options)),
      state_(state),
      timer_(timer),
      outage_(outage) {
  OpenSession();
}

void TransformWriter::OpenSession() {
  session_ =
      std::make_shared<TransactionSession>(consumer_->reader().client(), options_, ProducerHooks());
}

void TransformWriter::Close() {
  // The transaction's timeout aborts what this does not, and the consumer is rewound either way.
  (void)session_->Close(timer_.Limit(std::chrono::seconds(1)));
}

Status TransformWriter::Prepare() {
  if (session_->state() != SessionState::kNone) return {};
  const StopScope limited(timer_.token());
  return session_->Begin(consumer_, kTransactionCallTimeout);
}

Result<TransformWriter::Outcome> TransformWriter::Store(const TransformBatch& batch) {
  const StopScope limited(timer_.token());
  std::optional<size_t> unsent_input;
  Status status = SendAll(batch, &unsent_input);
  if (status.ok()) status = Commit();
  if (status.ok()) return Outcome();
  if (!timer_.expired()) return Abort(status, unsent_input);
  return UnconfirmedTransaction(status);
}

Status TransformWriter::SendAll(const TransformBatch& batch, std::optional<size_t>* input) {
  const auto send = [&](size_t index, const RecordRef& record) {
    Status sent = session_->Send(
        record, [this, index](const DeliveryReport& report) { OnReport(index, report); });
    if (!sent.ok()) *input = index;
    return sent;
  };
  for (size_t index = 0; index < batch.size(); ++index) {
    for (const TransformBatch::Output& record : batch.OutputsOf(index))
      if (Status sent = send(index, record); !sent.ok()) return sent;
  }
  return state_.SendChanges(send);
}

void TransformWriter::OnReport(size_t input, const DeliveryReport& report) {
  const Status& status = report.status;
  if (status.ok()) state_.NoteStored(report);
  if (status.ok() || !IsRefusalOfOutput(status)) return;
  const std::lock_guard lock(mutex_);
  refusals_.emplace(input, status);
}

Status TransformWriter::CheckState() {
  if (!state_.enabled()) return {};
  Status stored =
      Persist([this] { return session_->producer().AwaitReports(kTransactionCallTimeout); });
  // Commit returns the error of a record that has failed.
  if (!stored.ok() || session_->state() != SessionState::kOpen) return stored;
  return state_.CheckBeforeCommit();
}

Status TransformWriter::Commit() {
  ClientCore& client = *consumer_->reader().client();
  const MonoTime began = client.Now();
  if (Status checked = CheckState(); !checked.ok()) return checked;
  Status committed = Persist([this] {
    const Status status = session_->Commit(kTransactionCallTimeout);
    // A record's own timeout has failed the transaction, unlike that of the call.
    const bool failed =
        HasReason(status, Reason::DEADLINE_EXCEEDED) && session_->state() == SessionState::kFailed;
    return failed ? Error(Reason::TRANSACTION_ABORTED, status.message()) : status;
  });
  if (committed.ok())
    client.latencies().Record(LatencyOf::kTransactionCommit, client.Now() - began);
  return committed;
}

Result<TransformWriter::Outcome> TransformWriter::Abort(const Status& cause,
                                                        std::optional<size_t> unsent_input) {
  Status aborted = Persist([this] { return session_->Abort(kTransactionCallTimeout); });
  if (HasReason(aborted, Reason::TRANSACTION_COMMITTED)) return Outcome();
  if (!aborted.ok()) {
    // A new session would fence the newer instance in turn, so PRODUCER_FENCED must end the loop.
    if (timer_.expired()) return UnconfirmedTransaction(aborted);
    if (!MayRepeatTransaction(aborted)) return aborted;
    Close();
    OpenSession();
  }
  const std::lock_guard lock(mutex_);
  Outcome outcome{cause, std::exchange(refusals_, {})};
  // The brokers refuse the records of an id that has expired like those of a fenced one.
  if (HasReason(aborted, Reason::UNKNOWN_TRANSACTION)) return Outcome{aborted};
  // Send also returns the error of an earlier record, but then that record has been reported.
  if (outcome.refusals.empty() && unsent_input && IsRefusalOfOutput(cause))
    outcome.refusals.emplace(*unsent_input, cause);
  if (outcome.refusals.empty() && !MayRepeatTransaction(cause)) return cause;
  return outcome;
}

Status TransformWriter::Persist(const std::function<Status()>& call) {
  while (true) {
    Status status = call();
    if (!HasReason(status, Reason::DEADLINE_EXCEEDED) || timer_.expired()) return status;
    outage_.Note(status);
  }
}

}  // namespace varve::client
