// TransactionService: what clients ask of transactions, in process. The fields mean what
// proto/varve/v1/transaction.proto says of their namesakes; its rules are in
// docs/internals/transactions.md.
#ifndef VARVE_SERVER_API_TRANSACTION_SERVICE_H_
#define VARVE_SERVER_API_TRANSACTION_SERVICE_H_

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "common/log/producer_state.h"
#include "server/api/broker_service.h"
#include "server/api/group_service.h"
#include "server/transactions/transactional_id.h"

namespace varve::v1 {
class AbortTransactionReply;
class AbortTransactionRequest;
class DescribeTransactionRequest;
class ListTransactionsRequest;
}  // namespace varve::v1

namespace varve::server {

// InitProducer as Kafka clients need it.
struct InitTransactionsRequest {
  std::string id;
  Nanos timeout = 0;
  ProducerPair current;  // if the producer asks for a new epoch (KIP-360)
  std::vector<std::string> required_features = {};
};

// A classic producer adds partitions to its transaction before it writes to them.
struct AddToTransactionRequest {
  std::string id;
  ProducerPair pair;
  std::vector<TopicPartitions> topics;
  std::optional<std::string> group;  // also the partition that stores this group's offsets
  std::vector<std::string> required_features = {};
};
struct AddToTransactionReply {
  // Topics and partitions that do not exist. If there are any, nothing was added.
  std::set<std::pair<std::string, PartitionId>> unknown;
};

struct PartitionProducersRequest {
  std::string topic;
  PartitionId partition;
  std::vector<std::string> required_features = {};
  int64_t first_producer = 0;  // where the page begins
};
struct PartitionProducersReply {
  std::vector<ActiveProducer> producers;
  std::optional<int64_t> next_producer = {};  // absent on the last page
};

// Aborts an open transaction in one partition without its coordinator, and fences the producer
// there.
struct AbortInPartitionRequest {
  std::string topic;
  PartitionId partition;
  ProducerPair pair;
  std::vector<std::string> required_features = {};
};

struct EndTransactionRequest {
  std::string id;
  ProducerPair pair;
  bool commit = false;
  std::vector<std::string> required_features;
  bool keeps_epoch = false;  // classic protocol
};
struct EndTransactionReply {
  ProducerPair next;
};

enum class TransactionState : uint8_t { kEmpty = 1, kOngoing = 2, kCommitting = 3, kAborting = 4 };
struct TransactionSummary {
  std::string id;
  TransactionState state = TransactionState::kEmpty;
  ProducerPair pair;
  Nanos timeout = 0;
  WallTime begun;
  size_t partitions = 0;
  // Of the latest transaction, unless another instance of the producer has begun since.
  std::optional<TransactionOutcome> last_outcome = {};
};
struct ListTransactionsReply {
  std::vector<TransactionSummary> transactions;
  std::string next_page_token;
};

struct DescribeTransactionReply {
  TransactionSummary summary;
  std::vector<TopicPartitions> topics;
  std::vector<DecidedTransaction> ended;
};

struct RequestScope;
RequestScope ScopeOf(const InitTransactionsRequest& request);
RequestScope ScopeOf(const AddToTransactionRequest& request);
RequestScope ScopeOf(const PartitionProducersRequest& request);
RequestScope ScopeOf(const AbortInPartitionRequest& request);

// Thread-safe; the rules of BrokerService hold.
class TransactionService {
 public:
  virtual ~TransactionService() = default;
  virtual void EndTransaction(RequestContext context, EndTransactionRequest request,
                              Reply<EndTransactionReply> reply) = 0;
  virtual void AbortTransaction(RequestContext context, v1::AbortTransactionRequest request,
                                Reply<v1::AbortTransactionReply> reply) = 0;
  virtual void ListTransactions(RequestContext context, v1::ListTransactionsRequest request,
                                Reply<ListTransactionsReply> reply) = 0;
  virtual void DescribeTransaction(RequestContext context, v1::DescribeTransactionRequest request,
                                   Reply<DescribeTransactionReply> reply) = 0;

  // Answers when the id's previous transaction has all its markers, or with
  // CONCURRENT_TRANSACTIONS.
  virtual void InitTransactions(RequestContext context, InitTransactionsRequest request,
                                Reply<InitProducerReply> reply) = 0;
  // UNKNOWN_TOPIC when a group is named and the topic of the groups does not exist yet.
  virtual void AddToTransaction(RequestContext context, AddToTransactionRequest request,
                                Reply<AddToTransactionReply> reply) = 0;
  // These two go to the partition's leader.
  virtual void DescribePartitionProducers(RequestContext context, PartitionProducersRequest request,
                                          Reply<PartitionProducersReply> reply) = 0;
  // INVALID_TRANSACTION_STATE without an open transaction; PRODUCER_FENCED for another epoch.
  virtual void AbortInPartition(RequestContext context, AbortInPartitionRequest request,
                                Reply<v1::AbortTransactionReply> reply) = 0;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_API_TRANSACTION_SERVICE_H_
