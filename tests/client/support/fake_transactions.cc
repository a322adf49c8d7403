// The coordinator of FakeBroker, and what readers see of its transactions.
#include <atomic>
#include <utility>

#include "common/record/record_batch.h"
#include "tests/client/support/fake_services.h"

namespace varve::testing {

int64_t FakeBroker::NewProducerId() {
  static std::atomic<int64_t> next = 1;  // unique in every cluster
  return next++;
}

FakeBroker::Sight FakeBroker::SightOf(const Batch& batch, bool committed) const {
  const RecordBatchView view = *RecordBatchView::Parse(batch.bytes);
  if (!committed || !view.is_transactional()) return Sight::kVisible;
  switch (cluster_data_->transactions.FateOf({view.producer_id(), view.producer_epoch()})) {
    case TransactionTable::Fate::kOpen:
      return Sight::kNotYet;
    case TransactionTable::Fate::kCommitted:
      return Sight::kVisible;
    default:
      return Sight::kNever;
  }
}

void FakeBroker::Mark(const TransactionTable::Pair& pair) {
  for (auto& [name, topic] : topics_) {
    for (Partition& partition : topic.partitions) {
      bool in_it = false;
      for (const Batch& batch : partition.batches) {
        const RecordBatchView view = *RecordBatchView::Parse(batch.bytes);
        in_it |= view.is_transactional() && view.producer_id() == pair.first &&
                 view.producer_epoch() == pair.second;
      }
      if (in_it) ++partition.next_offset;
    }
  }
  changed_.notify_all();
}

void FakeBroker::CoordinateAt(const std::string& address) {
  std::lock_guard lock(mutex_);
  coordinator_ = address;
}

void FakeBroker::HoldEnds(bool hold) {
  std::lock_guard lock(mutex_);
  hold_ends_ = hold;
  changed_.notify_all();
}

void FakeBroker::NextEnds(size_t count, Reason reason) {
  std::lock_guard lock(mutex_);
  end_faults_left_ = count;
  end_fault_ = reason;
}

grpc::Status FakeBroker::NotCoordinator() const {
  if (coordinator_.empty()) return grpc::Status::OK;
  return CallError(Reason::NOT_LEADER, "another broker coordinates it", coordinator_);
}

grpc::Status FakeBroker::TransactionService::EndTransaction(
    grpc::ServerContext*, const v1::EndTransactionRequest* request,
    v1::EndTransactionReply* reply) {
  std::unique_lock lock(broker_.mutex_);
  ++broker_.counters_.ends;
  broker_.changed_.notify_all();
  if (grpc::Status elsewhere = broker_.NotCoordinator(); !elsewhere.ok()) return elsewhere;
  if (broker_.end_faults_left_ > 0) {
    --broker_.end_faults_left_;
    return CallError(broker_.end_fault_, "as the test asks");
  }
  const TransactionTable::Pair pair{request->producer_id(),
                                    static_cast<int32_t>(request->producer_epoch())};
  TransactionTable& transactions = broker_.cluster_data_->transactions;
  const bool was_open = transactions.FateOf(pair) == TransactionTable::Fate::kOpen;
  TransactionTable::Pair next;
  const Reason reason =
      transactions.End(request->transactional_id(), pair, request->commit(), &next);
  if (reason == Reason::OK && was_open) broker_.Mark(pair);
  broker_.changed_.wait(lock, [&] { return !broker_.hold_ends_ || broker_.stopping_; });
  if (reason != Reason::OK) return CallError(reason, "as the transaction ended");
  reply->set_producer_id(next.first);
  reply->set_producer_epoch(static_cast<uint32_t>(next.second));
  return grpc::Status::OK;
}

grpc::Status FakeBroker::TransactionService::AbortTransaction(
    grpc::ServerContext*, const v1::AbortTransactionRequest* request, v1::AbortTransactionReply*) {
  std::lock_guard lock(broker_.mutex_);
  if (grpc::Status elsewhere = broker_.NotCoordinator(); !elsewhere.ok()) return elsewhere;
  TransactionTable& transactions = broker_.cluster_data_->transactions;
  const auto at = transactions.current().find(request->transactional_id());
  if (at == transactions.current().end())
    return CallError(Reason::UNKNOWN_TRANSACTION, "nobody uses it");
  const TransactionTable::Pair pair = at->second;
  transactions.Abort(request->transactional_id());
  broker_.Mark(pair);
  return grpc::Status::OK;
}

// Pages of one, so that clients must turn them.
grpc::Status FakeBroker::TransactionService::ListTransactions(
    grpc::ServerContext*, const v1::ListTransactionsRequest* request,
    v1::ListTransactionsReply* reply) {
  std::lock_guard lock(broker_.mutex_);
  const auto& current = broker_.cluster_data_->transactions.current();
  const auto at = current.upper_bound(request->page_token());
  if (at == current.end()) return grpc::Status::OK;
  v1::TransactionSummary* one = reply->add_transactions();
  one->set_transactional_id(at->first);
  one->set_state(v1::TRANSACTION_STATE_ONGOING);
  one->set_producer_id(at->second.first);
  one->set_producer_epoch(static_cast<uint32_t>(at->second.second));
  if (std::next(at) != current.end()) reply->set_next_page_token(at->first);
  return grpc::Status::OK;
}

grpc::Status FakeBroker::TransactionService::DescribeTransaction(
    grpc::ServerContext*, const v1::DescribeTransactionRequest* request,
    v1::DescribeTransactionReply* reply) {
  std::lock_guard lock(broker_.mutex_);
  if (grpc::Status elsewhere = broker_.NotCoordinator(); !elsewhere.ok()) return elsewhere;
  const auto& current = broker_.cluster_data_->transactions.current();
  const auto at = current.find(request->transactional_id());
  if (at == current.end()) return CallError(Reason::UNKNOWN_TRANSACTION, "nobody uses it");
  reply->mutable_transaction()->set_transactional_id(at->first);
  reply->mutable_transaction()->set_state(v1::TRANSACTION_STATE_ONGOING);
  v1::TopicPartitions* topic = reply->add_topics();
  topic->set_topic("t");
  topic->add_partitions(0);
  topic->add_partitions(1);
  return grpc::Status::OK;
}

}  // namespace varve::testing
