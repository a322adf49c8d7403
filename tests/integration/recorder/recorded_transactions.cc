#include "tests/integration/recorder/recorded_transactions.h"

#include <utility>
#include <vector>

namespace varve::testing {

using history::Operation;
using history::OperationKind;
using history::Outcome;

namespace {

// For a call that begins or ends a transaction, however many brokers die meanwhile.
constexpr std::chrono::seconds kPatience{60};
constexpr std::chrono::milliseconds kReadFor{2};
constexpr uint64_t kMostRecords = 8;
constexpr uint64_t kOneAbortIn = 8;

}  // namespace

RecordedTransactions::RecordedTransactions(RecordedRun& run, TransactionLoad load)
    : run_(run), load_(std::move(load)), random_(SeededRandom(load_.seed)) {}

void RecordedTransactions::Start() {
  thread_ = std::thread([this] { Run(); });
}

void RecordedTransactions::Stop() {
  {
    std::lock_guard lock(mutex_);
    stop_ = true;
  }
  stopped_.notify_all();
  if (thread_.joinable()) thread_.join();
}

void RecordedTransactions::Run() {
  ReaderProcess reader(run_, std::vector<int64_t>(run_.keys.size(), 0));
  if (const Status status = reader.Start(); !status.ok())
    return run_.Problem("assign: " + status.ToString());
  const auto pause = std::chrono::duration_cast<std::chrono::steady_clock::duration>(
      std::chrono::duration<double>(1 / load_.transactions_per_second));
  std::unique_lock lock(mutex_);
  while (!stop_) {
    const auto next = std::chrono::steady_clock::now() + pause;
    lock.unlock();
    if (!producer_) {
      Result<TransactionalProducer> producer =
          TransactionalProducer::Create(run_.client, {.transactional_id = load_.transactional_id});
      if (!producer.ok()) return run_.Problem("create: " + producer.status().ToString());
      producer_ = *std::move(producer);
      process_ = run_.NewProcess();
      next_number_ = 0;
    }
    if (!WriteOne(reader)) producer_.reset();
    lock.lock();
    stopped_.wait_until(lock, next, [this] { return stop_; });
  }
  producer_.reset();
}

Operation RecordedTransactions::Next(OperationKind kind, int64_t transaction) {
  Operation operation;
  operation.kind = kind;
  operation.process = process_;
  operation.number = next_number_++;
  operation.transaction = transaction;
  operation.invoke_ns = HistoryNow();
  return operation;
}

bool RecordedTransactions::WriteOne(ReaderProcess& reader) {
  if (const Status begun = producer_->Begin(kPatience); !begun.ok()) {
    run_.Problem("begin: " + begun.ToString());
    return producer_->state() == TransactionalProducer::State::kNone;
  }
  const int64_t transaction = (int64_t{process_} << 32) | static_cast<int64_t>(next_number_);
  reader.Poll(kReadFor, transaction);
  for (uint64_t left = 1 + random_->Below(kMostRecords); left > 0; --left) Send(transaction);
  Operation end = Next(OperationKind::kEnd, transaction);
  end.outcome = End(random_->Below(kOneAbortIn) != 0);
  end.complete_ns = HistoryNow();
  run_.sink.Add(end, "");
  return end.outcome != Outcome::kUnknown;
}

void RecordedTransactions::Send(int64_t transaction) {
  const auto partition = static_cast<uint32_t>(random_->Below(run_.keys.size()));
  Operation operation = Next(OperationKind::kProduce, transaction);
  operation.value = (int64_t{process_} << 32) | static_cast<int64_t>(operation.number);
  const std::string value = EncodeValue(operation.value, load_.record_bytes);
  const Status status =
      producer_->Send({.topic = run_.topic, .partition = partition, .value = value},
                      [&run = run_, partition, operation](const DeliveryReport& report) {
                        run.AddProduce(operation, partition, report);
                      });
  if (!status.ok()) run_.Problem("send: " + status.ToString());
}

Outcome RecordedTransactions::End(bool commit) {
  const auto deadline = std::chrono::steady_clock::now() + kPatience;
  while (std::chrono::steady_clock::now() < deadline) {
    const Status status = commit ? producer_->Commit(kPatience) : producer_->Abort(kPatience);
    if (status.ok()) return commit ? Outcome::kOk : Outcome::kFail;
    run_.Problem((commit ? "commit: " : "abort: ") + status.ToString());
    // A commit that had no answer in time.
    if (status.reason() == "TRANSACTION_COMMITTED") return Outcome::kOk;
    if (producer_->state() == TransactionalProducer::State::kOver) break;
    if (producer_->state() == TransactionalProducer::State::kFailed) commit = false;
  }
  return Outcome::kUnknown;
}

}  // namespace varve::testing
