#include <utility>

#include "client/consumer/consumer_core.h"
#include "client/core/status_mapping.h"
#include "client/producer/transaction_session.h"
#include "common/base/limits.h"
#include "common/base/text.h"
#include "varve/transaction.h"

namespace varve {
inline namespace v0 {

using client::Error;
using client::ErrorOfChange;
using client::OrInterrupted;
using client::RestoreMax;
using client::TransactionSession;

constexpr std::chrono::minutes kLongestTransaction{15};

Status TransactionOptions::Validate() const {
  const auto bad = [](const char* field, const char* what) {
    return Error(Reason::INVALID_CONFIG, field, ": ", what);
  };
  if (transactional_id.empty() || transactional_id.size() > limits::kMaxResourceNameBytes)
    return bad("transactional_id", "must have 1 to 32767 bytes");
  const auto timeout = client::MaxAs(RestoreMax(transaction_timeout), kLongestTransaction);
  if (timeout.count() < 1'000 || timeout > kLongestTransaction)
    return bad("transaction_timeout", "must be between 1 s and 15 min");
  if (!IsUtf8(transactional_id)) return bad("transactional_id", "is not UTF-8");
  if (!producer.idempotent) return bad("producer.idempotent", "must be true for transactions");
  return producer.Validate();
}

Result<TransactionalProducer> TransactionalProducer::Create(const Client& client,
                                                            TransactionOptions options) {
  return Create(client, std::move(options), {});
}

Result<TransactionalProducer> TransactionalProducer::Create(const Client& client,
                                                            TransactionOptions options,
                                                            ProducerHooks hooks) {
  if (Status status = options.Validate(); !status.ok()) return status;
  options.transaction_timeout =
      client::MaxAs(RestoreMax(options.transaction_timeout), kLongestTransaction);
  return TransactionalProducer(
      std::make_shared<TransactionSession>(client.core_, std::move(options), std::move(hooks)));
}

TransactionalProducer::TransactionalProducer(std::shared_ptr<TransactionSession> session)
    : session_(std::move(session)) {}
TransactionalProducer::TransactionalProducer(TransactionalProducer&&) noexcept = default;
TransactionalProducer& TransactionalProducer::operator=(TransactionalProducer&& other) noexcept {
  if (this != &other) {
    TransactionalProducer old(std::move(*this));
    session_ = std::move(other.session_);
  }
  return *this;
}
TransactionalProducer::~TransactionalProducer() {
  if (!session_) return;
  session_->CloseAndReport(std::chrono::seconds(5));
  client::ReleaseHandle(session_, session_->producer().client());
}

Status TransactionalProducer::Begin(std::chrono::milliseconds timeout) {
  return OrInterrupted(session_->Begin(nullptr, RestoreMax(timeout)));
}
Status TransactionalProducer::Begin(const Consumer& input, std::chrono::milliseconds timeout) {
  return OrInterrupted(session_->Begin(input.core_, RestoreMax(timeout)));
}
Status TransactionalProducer::Commit(std::chrono::milliseconds timeout) {
  client::ClientCore& core = *session_->producer().client();
  const MonoTime began = core.Now();
  const Status status = session_->Commit(RestoreMax(timeout));
  if (status.ok()) core.latencies().Record(LatencyOf::kTransactionCommit, core.Now() - began);
  return ErrorOfChange(OrInterrupted(status));
}
Status TransactionalProducer::FinishNames(header_internals::RecordNames names) {
  return session_->FinishInput(names);
}
Status TransactionalProducer::Abort(std::chrono::milliseconds timeout) {
  return ErrorOfChange(OrInterrupted(session_->Abort(RestoreMax(timeout))));
}
Status TransactionalProducer::Send(const client::RecordRef& record, DeliveryCallback callback) {
  return session_->Send(record, std::move(callback));
}
void TransactionalProducer::SetSpaceCallback(std::function<void()> callback) {
  session_->producer().SetSpaceCallback(std::move(callback));
}
Result<Delivery> TransactionalProducer::SendSync(const client::RecordRef& record) {
  return session_->SendSync(record);
}
Status TransactionalProducer::Flush(std::chrono::milliseconds timeout) {
  return session_->producer().Flush(RestoreMax(timeout));
}
TransactionalProducer::State TransactionalProducer::state() const { return session_->state(); }
ProducerStats TransactionalProducer::stats() const { return session_->producer().stats(); }
Status TransactionalProducer::Close(std::chrono::milliseconds timeout) {
  return session_->Close(RestoreMax(timeout));
}

}  // namespace v0
}  // namespace varve
