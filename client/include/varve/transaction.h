// TransactionalProducer: sends records to several partitions, of which committed readers see all or
// none.
#ifndef VARVE_TRANSACTION_H_
#define VARVE_TRANSACTION_H_

#include <chrono>
#include <functional>
#include <memory>
#include <string>

#include "varve/api.h"
#include "varve/callbacks.h"
#include "varve/client.h"
#include "varve/consumer.h"
#include "varve/finished_records.h"
#include "varve/producer.h"
#include "varve/record.h"
#include "varve/status.h"

namespace varve {
namespace client {
class TransactionSession;
}
inline namespace v0 {

struct VARVE_API TransactionOptions {
  // 1 to 32,767 bytes. The same at each start of this instance, and no other's: whoever used it
  // before is fenced.
  std::string transactional_id;
  // The cluster aborts a transaction that is open longer; counted from its first record. 1 s to 15
  // min; max() means 15 min.
  std::chrono::milliseconds transaction_timeout{60'000};
  ProducerOptions producer = {};  // idempotent

  [[nodiscard]] Status Validate() const;
};

// One transaction after another:
//
//   producer.Begin(30s); producer.Send(...); producer.Send(...); producer.Commit(30s);
//
// What may pass is retried within the timeouts. The rest comes as an error, and state() says what
// is to be done about it. Thread-safe: any number of threads send, while one begins and ends.
class VARVE_API TransactionalProducer {
 public:
  enum class State {
    kNone,       // Begin comes next
    kOpen,       // Send, and then Commit or Abort
    kFailed,     // Abort is all that is left; then another transaction may repeat the work
    kUndecided,  // Commit had no answer in time: Commit again, or Abort, tells what became of it
    // It cannot go on. PRODUCER_FENCED: a newer instance has the transactional id, stop this one.
    kOver,
  };

  // Contacts nobody.
  static Result<TransactionalProducer> Create(const Client& client, TransactionOptions options);
  static Result<TransactionalProducer> Create(const Client& client, TransactionOptions options,
                                              ProducerHooks hooks);
  TransactionalProducer(TransactionalProducer&&) noexcept;
  TransactionalProducer& operator=(TransactionalProducer&&) noexcept;
  // Close(5 s). It reports the records of an open transaction to the log sink or standard error.
  ~TransactionalProducer();

  // Each of the next three waits, at most `timeout`, and is never called from a callback:
  // INVALID_REQUEST, as for a call that does not fit state().

  // The first one fences whoever used the transactional id before, and aborts what that left open;
  // later ones ask nobody. UNSUPPORTED_FEATURE: the brokers have no transactions.
  Status Begin(std::chrono::milliseconds timeout);
  // For records that are made from those of `input`. How far that was read is a part of the
  // transaction: Commit commits all that Poll returned by then, which must be named as finished,
  // and after Abort it is returned again. So each record is worked into others exactly once, and
  // Commit refuses records that are sent after such an Abort until Poll has returned some. Begin
  // refuses an `input` that is in Run or has auto_commit = true. The consumer's own Commit is no
  // part of the transaction. A transaction that this producer leaves without knowing its outcome,
  // or that another producer's Begin replaces, also moves `input` back to what its group has.
  // Consumer::Transform runs the whole loop.
  Status Begin(const Consumer& input, std::chrono::milliseconds timeout);
  // Waits until all records are durable, then commits them together. Readers see them as soon as
  // their partitions have been told, usually milliseconds later. On failure:
  //   DEADLINE_EXCEEDED: records or offsets are still on their way: kOpen;
  //   OUTCOME_UNKNOWN: the coordinator has not answered in time: kUndecided;
  //   TRANSACTION_ABORTED (its timeout, an operator), or the first failure of a record: kFailed;
  //   PARTITION_NOT_HELD, UNKNOWN_MEMBER: another member gets records of the input again: kFailed;
  //   RECORD_UNFINISHED: the input has returned a record that is not named as finished: kFailed;
  //   others: kOver.
  Status Commit(std::chrono::milliseconds timeout);
  // Consumer::Finish of the transaction's input, and then Commit. INVALID_REQUEST if Begin had
  // none.
  template <FinishedRecords R>
  Status Commit(R&& records, std::chrono::milliseconds timeout) {
    Status named;
    header_internals::PassNames(records, [&](auto names) { named = FinishNames(names); });
    return named.ok() ? Commit(timeout) : named;
  }
  // Nobody who reads committed records sees any of it; those on their way are reported as failed,
  // and the input goes back to what its group has.
  // TRANSACTION_COMMITTED: a Commit without answer had succeeded; the next Begin may follow.
  // After OUTCOME_UNKNOWN or DEADLINE_EXCEEDED, call it again.
  Status Abort(std::chrono::milliseconds timeout);

  // As Producer::Send, within a transaction. A record that is refused, also for a full buffer, or
  // that fails later, fails the transaction: further calls and Commit return that error. A record
  // whose report is a success is durable, and visible after Commit.
  Status Send(const SendArgument::Record& record, DeliveryCallback callback = {});
  template <MoveOnlyCallback<const DeliveryReport&> F>
  Status Send(const SendArgument::Record& record, F&& callback) {
    return Send(record, ShareCallback(std::forward<F>(callback)));
  }
  // As Producer::SetSpaceCallback. The transaction that met the full buffer has failed.
  void SetSpaceCallback(std::function<void()> callback);
  template <MoveOnlyCallback F>
  void SetSpaceCallback(F&& callback) {
    SetSpaceCallback(ShareCallback(std::forward<F>(callback)));
  }
  // Send, and wait for the report. Never from a callback.
  Result<Delivery> SendSync(const SendArgument::Record& record);

  // Sends what lingers and waits for the records sent so far, as Producer::Flush.
  Status Flush(std::chrono::milliseconds timeout);

  [[nodiscard]] State state() const;
  // producer_ids counts the transactions that could begin.
  [[nodiscard]] ProducerStats stats() const;

  // Aborts what is open, and ends. Returns at the latest shortly after `timeout`; what could not be
  // aborted by then, or from a callback, its timeout aborts. Errors are those of Abort.
  Status Close(std::chrono::milliseconds timeout);

 private:
  explicit TransactionalProducer(std::shared_ptr<client::TransactionSession> session);
  Status FinishNames(header_internals::RecordNames names);
  std::shared_ptr<client::TransactionSession> session_;
};

}  // namespace v0
}  // namespace varve

#endif  // VARVE_TRANSACTION_H_
