#include "client/producer/transaction_session.h"

#include <algorithm>
#include <utility>

#include "client/core/blocking.h"
#include "client/core/fork_guard.h"
#include "client/core/status_mapping.h"
#include "client_wire/log.pb.h"
#include "client_wire/transaction.pb.h"
#include "varve/stop_scope.h"

namespace varve::client {
namespace {

// A broker that says nothing for so long is passed over.
constexpr Nanos kCoordinatorPatience = 3 * kSecond;

// The error of a Commit or an Abort that has not got as far as asking the coordinator for the end.
Status NotAsked(const Status& status) {
  return WithReadAdvice(WithOutcome(status, RequestOutcome::kNotApplied));
}

}  // namespace

TransactionSession::TransactionSession(std::shared_ptr<ClientCore> core, TransactionOptions options,
                                       ProducerHooks hooks)
    : core_(std::move(core)),
      options_(std::move(options)),
      producer_(std::make_shared<ProducerCore>(core_, options_.producer, std::move(hooks),
                                               options_.transactional_id)) {
  OpenLink();
}

Nanos TransactionSession::Left(MonoTime deadline) const {
  return std::max<Nanos>(deadline - core_->Now(), 0);
}

// --- Turns

Status TransactionSession::TakeTurn(std::string_view call) {
  if (producer_->InExecutor())
    return Error(Reason::INVALID_REQUEST, call, " blocks, so it cannot be called from a callback");
  if (Status status = core_->CheckCaller(); !status.ok()) return status;
  std::lock_guard lock(mutex_);
  if (closed_) return Closed("producer");
  if (turn_taken_)
    return Error(Reason::INVALID_REQUEST, call,
                 ": another thread is beginning or ending a transaction");
  if (state_ == State::kOver) return why_over_;
  turn_taken_ = true;
  return {};
}

Status TransactionSession::EndTurn(State next, const Status& status) {
  std::lock_guard lock(mutex_);
  // After Close, nobody learns the outcome of what is still open.
  if (closed_) EndInput(false);
  if (next == State::kNone) records_ = 0;
  state_ = next;
  if (next == State::kOver) why_over_ = status;
  turn_taken_ = false;
  changed_.notify_all();
  return status;
}

TransactionSession::State TransactionSession::state() const {
  std::lock_guard lock(mutex_);
  const bool failed = state_ == State::kOpen && !producer_->transaction_failure().ok();
  return failed ? State::kFailed : state_;
}

// --- Records

Status TransactionSession::Send(const RecordRef& record, DeliveryCallback callback) {
  {
    std::lock_guard lock(mutex_);
    if (closed_) return Closed("producer");
    if (state_ == State::kOver) return why_over_;
    if (state_ != State::kOpen || turn_taken_)
      return Error(Reason::INVALID_REQUEST, "no transaction is open: call Begin before Send");
    if (Status failure = producer_->transaction_failure(); !failure.ok()) return failure;
    ++sending_;
  }
  Status status = producer_->Send(record, std::move(callback));
  std::lock_guard lock(mutex_);
  if (status.ok()) {
    ++records_;
  } else {
    producer_->NoteFailure(status);  // Commit waits for this call, so it sees the failure.
  }
  if (--sending_ == 0 && turn_taken_) changed_.notify_all();
  return status;
}

Result<Delivery> TransactionSession::SendSync(const RecordRef& record) {
  bool attempted = false;
  Result<Delivery> delivery = SendAndWait(*producer_, [&](DeliveryCallback callback) {
    attempted = true;
    return Send(record, std::move(callback));
  });
  if (attempted || core_->inherited()) return delivery;
  std::lock_guard lock(mutex_);
  if (state_ == State::kOpen && !turn_taken_) producer_->NoteFailure(delivery.status());
  return delivery;
}

bool TransactionSession::AwaitSenders(MonoTime deadline) {
  std::unique_lock lock(mutex_);
  return WaitFor(changed_, lock, deadline, [&] { return sending_ == 0; });
}

// --- The coordinator

void TransactionSession::OpenLink() {
  trouble_ = std::make_shared<Trouble>();
  link_ = std::make_shared<CoordinatorLink>(core_, [trouble = trouble_](const Status& status) {
    std::lock_guard lock(trouble->mutex);
    trouble->status = status;
  });
}

template <class Reply, class Request>
Status TransactionSession::AskForPair(const char* method, std::shared_ptr<Request> request,
                                      MonoTime deadline) {
  auto reply = std::make_shared<Reply>();
  auto answer = std::make_shared<Answer<Status>>();
  const auto pair = [reply] {
    return ProducerPair{reply->producer_id(), static_cast<int16_t>(reply->producer_epoch())};
  };
  // The producer has the pair before anybody can send under it.
  auto done = [weak = std::weak_ptr(producer_), pair, answer](const Status& status) {
    const std::shared_ptr<ProducerCore> producer = weak.lock();
    if (status.ok() && producer != nullptr) producer->AdoptPair(pair());
    answer->Set(status);
  };
  core_->executor().Post([link = link_, method, request, reply, done = std::move(done)] {
    link->Call(method, request, reply, kCoordinatorPatience, done);
  });
  if (const auto status = answer->Wait(Left(deadline))) {
    if (status->ok()) pair_ = pair();
    return *status;
  }
  // Nobody asks any more; what was asked may have been done.
  core_->executor().Post([link = link_] { link->Close(); });
  const std::shared_ptr<Trouble> trouble = trouble_;
  OpenLink();
  std::lock_guard lock(trouble->mutex);
  const std::string_view why = trouble->status.message();
  return Error(Reason::DEADLINE_EXCEEDED, "the coordinator of transactional id \"",
               std::string_view(options_.transactional_id), "\" did not answer in time",
               why.empty() ? "" : ": ", why);
}

Status TransactionSession::AskToEnd(bool commit, MonoTime deadline) {
  auto request = std::make_shared<wire::EndTransactionRequest>();
  request->set_transactional_id(options_.transactional_id);
  request->set_producer_id(pair_.id);
  request->set_producer_epoch(static_cast<uint32_t>(pair_.epoch));
  request->set_commit(commit);
  return AskForPair<wire::EndTransactionReply>("/varve.v1.TransactionService/EndTransaction",
                                               std::move(request), deadline);
}

// --- Transactions

Status TransactionSession::Begin(std::shared_ptr<ConsumerCore> input,
                                 std::chrono::milliseconds timeout) {
  const MonoTime deadline = core_->Now() + ToNanos(timeout);
  if (Status status = TakeTurn("Begin"); !status.ok()) return status;
  if (state_ != State::kNone)
    return EndTurn(state_, Error(Reason::INVALID_REQUEST,
                                 "the previous transaction has not ended: call Commit or Abort"));
  if (input != nullptr && input->commits_by_itself())
    return EndTurn(state_, Error(Reason::INVALID_REQUEST,
                                 "the consumer commits automatically: do not set auto_commit"));
  if (pair_ == ProducerPair{}) {
    auto request = std::make_shared<wire::InitProducerRequest>();
    request->set_transactional_id(options_.transactional_id);
    request->set_transaction_timeout_ms(
        static_cast<uint32_t>(options_.transaction_timeout.count()));
    const Status status = AskForPair<wire::InitProducerReply>("/varve.v1.LogService/InitProducer",
                                                              std::move(request), deadline);
    if (!status.ok()) return EndTurn(State::kNone, status);
  }
  input_ = std::move(input);
  if (input_ != nullptr) input_transaction_ = input_->BeginTransaction();
  return EndTurn(State::kOpen, Status());
}

Status TransactionSession::FinishInput(header_internals::RecordNames names) {
  if (core_->inherited()) return InheritedThroughFork();
  const std::lock_guard lock(mutex_);
  if (state_ != State::kOpen || turn_taken_) return {};
  if (input_ == nullptr)
    return Error(Reason::INVALID_REQUEST,
                 "the transaction cannot commit polled records, because Begin got no consumer");
  input_->Finish(names);
  return {};
}

Status TransactionSession::Commit(std::chrono::milliseconds timeout) {
  const MonoTime deadline = core_->Now() + ToNanos(timeout);
  if (Status status = TakeTurn("Commit"); !status.ok()) return status;
  if (state_ == State::kNone)
    return EndTurn(state_, Error(Reason::INVALID_REQUEST, "no transaction is open to commit"));
  if (state_ == State::kFailed)
    return EndTurn(state_, Error(Reason::INVALID_REQUEST,
                                 "the transaction has failed, and can only be aborted"));
  if (state_ == State::kOpen) {
    if (Status status = FinishOpen(deadline); !status.ok())
      return EndTurn(state_, NotAsked(status));
    if (Status failure = producer_->transaction_failure(); !failure.ok())
      return EndTurn(State::kFailed, failure);
    if (Status status = CommitInput(deadline); !status.ok()) {
      const bool late = HasReason(status, Reason::DEADLINE_EXCEEDED);
      return EndTurn(late ? State::kOpen : State::kFailed, late ? NotAsked(status) : status);
    }
  }
  return End(true, deadline);
}

Status TransactionSession::CommitInput(MonoTime deadline) {
  if (input_ == nullptr) return {};
  return input_->CommitWithin(
      input_transaction_, {options_.transactional_id, pair_.id, static_cast<uint32_t>(pair_.epoch)},
      records_ > 0, std::chrono::milliseconds(Left(deadline) / kMillisecond));
}

void TransactionSession::EndInput(bool committed) {
  if (const auto input = std::exchange(input_, nullptr))
    input->OnTransactionEnd(input_transaction_, committed);
}

Status TransactionSession::FinishOpen(MonoTime deadline) {
  if (!AwaitSenders(deadline))
    return Error(Reason::DEADLINE_EXCEEDED, "another thread is still in Send");
  return producer_->AwaitReports(std::chrono::milliseconds(Left(deadline) / kMillisecond));
}

Status TransactionSession::Abort(std::chrono::milliseconds timeout) {
  const MonoTime deadline = core_->Now() + ToNanos(timeout);
  if (Status status = TakeTurn("Abort"); !status.ok()) return status;
  if (state_ == State::kNone)
    return EndTurn(state_, Error(Reason::INVALID_REQUEST, "no transaction is open to abort"));
  return AbortOpen(deadline);
}

Status TransactionSession::AbortOpen(MonoTime deadline) {
  const Status why =
      WithOutcome(Error(Reason::TRANSACTION_ABORTED, "the producer aborted the transaction"),
                  RequestOutcome::kNotApplied);
  producer_->GiveUp(why);  // a thread within Send may wait for the memory
  if (!AwaitSenders(deadline))
    return EndTurn(State::kFailed,
                   NotAsked(Error(Reason::DEADLINE_EXCEEDED, "another thread is still in Send")));
  producer_->GiveUp(why);
  const std::chrono::milliseconds left(Left(deadline) / kMillisecond);
  if (Status status = producer_->AwaitReports(left); !status.ok())
    return EndTurn(State::kFailed, NotAsked(status));
  return End(false, deadline);
}

Status TransactionSession::End(bool commit, MonoTime deadline) {
  Status status = AskToEnd(commit, deadline);
  if (status.ok()) {
    EndInput(commit);
    return EndTurn(State::kNone, status);
  }
  if (!commit && HasReason(status, Reason::TRANSACTION_COMMITTED)) {
    // Only whoever asks for what happened hears the next pair.
    const Status committed = AskToEnd(true, deadline);
    if (committed.ok()) {
      EndInput(true);
      return EndTurn(State::kNone, status);
    }
    status = committed;
  }
  if (HasReason(status, Reason::DEADLINE_EXCEEDED))
    return EndTurn(commit ? State::kUndecided : State::kFailed, status);
  if (HasReason(status, Reason::TRANSACTION_ABORTED)) return EndTurn(State::kFailed, status);
  EndInput(false);
  return EndTurn(State::kOver, status);
}

Status TransactionSession::Close(std::chrono::milliseconds timeout) {
  if (core_->inherited()) return InheritedThroughFork();
  const StopScope uninterrupted({});
  const MonoTime deadline = core_->Now() + ToNanos(timeout);
  const bool may_wait = !producer_->InExecutor();
  bool abort = false;
  {
    std::unique_lock lock(mutex_);
    if (std::exchange(closed_, true)) return {};
    const bool free = may_wait && changed_.wait_for(lock, std::chrono::nanoseconds(Left(deadline)),
                                                    [&] { return !turn_taken_; });
    abort = free && state_ != State::kNone && state_ != State::kOver;
    if (!abort && !turn_taken_) EndInput(false);
    turn_taken_ = true;
  }
  Status status;
  if (abort) status = ErrorOfChange(AbortOpen(deadline));
  const Status closed = producer_->Close(std::chrono::milliseconds(Left(deadline) / kMillisecond));
  return status.ok() ? closed : status;
}

void TransactionSession::CloseAndReport(std::chrono::milliseconds timeout) {
  if (core_->inherited()) return;
  std::unique_lock lock(mutex_);
  const uint64_t dropped = !closed_ && state_ == State::kOpen ? records_ : 0;
  lock.unlock();
  (void)Close(timeout);
  if (dropped == 0) return;
  core_->ReportProblem(StrCat("a producer was destroyed with an open transaction, so its ", dropped,
                              dropped == 1 ? " record is" : " records are", " aborted"));
}

}  // namespace varve::client
