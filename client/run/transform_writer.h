// TransformWriter: stores a batch of Transform, with its consumer's offsets, in one transaction.
#ifndef VARVE_CLIENT_RUN_TRANSFORM_WRITER_H_
#define VARVE_CLIENT_RUN_TRANSFORM_WRITER_H_

#include <cstddef>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>

#include "client/consumer/consumer_core.h"
#include "client/producer/transaction_session.h"
#include "client/run/handler_failures.h"
#include "client/run/transform_batch.h"
#include "client/run/transform_state.h"
#include "client/run/transform_stop_timer.h"

namespace varve::client {

// Only the loop's thread calls it. It waits out every outage, until the timer expires.
class TransformWriter {
 public:
  // A transaction that has certainly ended.
  struct Outcome {
    Status aborted_because;  // OK after a commit
    // Why outputs were refused for good, by the index of their input in the batch.
    std::map<size_t, Status> refusals = {};
  };

  TransformWriter(std::shared_ptr<ConsumerCore> consumer, TransactionOptions options,
                  TransformState& state, const TransformStopTimer& timer, OutageReport& outage);
  TransformWriter(const TransformWriter&) = delete;
  TransformWriter& operator=(const TransformWriter&) = delete;

  // Must succeed before each poll, because it aborts the transaction of an earlier instance. The
  // brokers have no open transaction until Store.
  Status Prepare();
  // After an abort, the consumer is back at its committed offsets. An error ends the loop.
  Result<Outcome> Store(const TransformBatch& batch);
  // Must precede the destructor.
  void Close();

 private:
  // Sets `input` to the one at which it has failed.
  Status SendAll(const TransformBatch& batch, std::optional<size_t>* input);
  Status CheckState();
  Status Commit();
  Result<Outcome> Abort(const Status& cause, std::optional<size_t> unsent_input);
  void OnReport(size_t input, const DeliveryReport& report);
  // Repeats a call while it times out.
  Status Persist(const std::function<Status()>& call);
  void OpenSession();

  const std::shared_ptr<ConsumerCore> consumer_;
  const TransactionOptions options_;
  TransformState& state_;
  const TransformStopTimer& timer_;
  OutageReport& outage_;
  std::mutex mutex_;
  std::map<size_t, Status> refusals_;  // under mutex_, because the client's thread adds to it
  std::shared_ptr<TransactionSession> session_;
};

}  // namespace varve::client

#endif  // VARVE_CLIENT_RUN_TRANSFORM_WRITER_H_
