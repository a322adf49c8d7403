// TransactionSession: what a TransactionalProducer does behind its handle.
#ifndef VARVE_CLIENT_PRODUCER_TRANSACTION_SESSION_H_
#define VARVE_CLIENT_PRODUCER_TRANSACTION_SESSION_H_

#include <condition_variable>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>

#include "client/consumer/consumer_core.h"
#include "client/core/client_core.h"
#include "client/core/coordinator_link.h"
#include "client/producer/producer_core.h"
#include "varve/transaction.h"

namespace varve::client {

// Thread-safe. The producer sends; this class says under which pair, and keeps records of one
// transaction out of the next. Begin, Commit, Abort and Close have the turn one at a time.
//
// Asks for a pair (InitProducer) once, and never again: doing so fences whoever has the id by then.
class TransactionSession {
 public:
  using State = TransactionalProducer::State;
  TransactionSession(std::shared_ptr<ClientCore> core, TransactionOptions options,
                     ProducerHooks hooks);

  // `input`: null if the records are not made from a consumer's.
  Status Begin(std::shared_ptr<ConsumerCore> input, std::chrono::milliseconds timeout);
  // Does nothing unless a transaction is open, because Commit then reports the state.
  Status FinishInput(header_internals::RecordNames names);
  Status Commit(std::chrono::milliseconds timeout);
  Status Abort(std::chrono::milliseconds timeout);
  Status Close(std::chrono::milliseconds timeout);
  // For a destructor, whose program may have forgotten to commit.
  void CloseAndReport(std::chrono::milliseconds timeout);
  Status Send(const RecordRef& record, DeliveryCallback callback);
  Result<Delivery> SendSync(const RecordRef& record);
  [[nodiscard]] State state() const;
  [[nodiscard]] ProducerCore& producer() const { return *producer_; }

 private:
  // Why the coordinator does not answer; written by the executor.
  struct Trouble {
    std::mutex mutex;
    Status status;
  };

  Status TakeTurn(std::string_view call);
  // Gives the turn back, and returns `status`.
  Status EndTurn(State next, const Status& status);
  [[nodiscard]] Nanos Left(MonoTime deadline) const;

  // The rest with the turn taken.
  Status FinishOpen(MonoTime deadline);
  Status AbortOpen(MonoTime deadline);
  // Whether no call of Send is under way any more.
  bool AwaitSenders(MonoTime deadline);
  Status CommitInput(MonoTime deadline);
  void EndInput(bool committed);
  Status End(bool commit, MonoTime deadline);
  Status AskToEnd(bool commit, MonoTime deadline);
  // Asks until there is an answer for good, which names the pair that comes next.
  template <class Reply, class Request>
  Status AskForPair(const char* method, std::shared_ptr<Request> request, MonoTime deadline);
  void OpenLink();

  const std::shared_ptr<ClientCore> core_;
  const TransactionOptions options_;
  const std::shared_ptr<ProducerCore> producer_;

  mutable std::mutex mutex_;
  std::condition_variable changed_;
  State state_ = State::kNone;
  bool turn_taken_ = false;
  bool closed_ = false;
  int sending_ = 0;       // calls under way
  uint64_t records_ = 0;  // of the latest transaction
  Status why_over_;

  // Of whoever has the turn.
  ProducerPair pair_;
  std::shared_ptr<ConsumerCore> input_;  // of the transaction that is open
  uint64_t input_transaction_ = 0;       // the consumer's number for it
  std::shared_ptr<CoordinatorLink> link_;
  std::shared_ptr<Trouble> trouble_;
};

}  // namespace varve::client

#endif  // VARVE_CLIENT_PRODUCER_TRANSACTION_SESSION_H_
