// RecordedTransactions: one transactional producer that writes transaction after transaction.
#ifndef VARVE_TESTS_INTEGRATION_RECORDER_RECORDED_TRANSACTIONS_H_
#define VARVE_TESTS_INTEGRATION_RECORDER_RECORDED_TRANSACTIONS_H_

#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <thread>

#include "common/env/random.h"
#include "tests/integration/recorder/recorded_reader.h"
#include "tests/integration/recorder/recorded_run.h"
#include "varve/transaction.h"

namespace varve::testing {

struct TransactionLoad {
  std::string transactional_id;
  double transactions_per_second = 10;
  size_t record_bytes = 128;
  uint64_t seed = 0;
};

// A thread reads a little, sends up to eight records to any partitions, and commits them or, one
// time in eight, aborts. Where nobody can say how a transaction ended, another process goes on
// under the same transactional id.
class RecordedTransactions {
 public:
  RecordedTransactions(RecordedRun& run, TransactionLoad load);
  RecordedTransactions(const RecordedTransactions&) = delete;
  RecordedTransactions& operator=(const RecordedTransactions&) = delete;
  ~RecordedTransactions() { Stop(); }

  void Start();
  // When the transaction at hand has ended.
  void Stop();

 private:
  void Run();
  // False when the process cannot go on.
  bool WriteOne(ReaderProcess& reader);
  void Send(int64_t transaction);
  // What becomes of the open transaction.
  history::Outcome End(bool commit);
  history::Operation Next(history::OperationKind kind, int64_t transaction);

  RecordedRun& run_;
  const TransactionLoad load_;
  const std::unique_ptr<Random> random_;
  uint32_t process_ = 0;
  uint64_t next_number_ = 0;
  std::optional<TransactionalProducer> producer_;
  std::mutex mutex_;
  std::condition_variable stopped_;
  bool stop_ = false;  // under mutex_
  std::thread thread_;
};

}  // namespace varve::testing

#endif  // VARVE_TESTS_INTEGRATION_RECORDER_RECORDED_TRANSACTIONS_H_
