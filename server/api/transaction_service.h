// TransactionService: what clients ask of transactions, in process. The fields mean what
// proto/varve/v1/transaction.proto says of their namesakes; its rules are in docs/internals/transactions.md.
#ifndef VARVE_SERVER_API_TRANSACTION_SERVICE_H_
#define VARVE_SERVER_API_TRANSACTION_SERVICE_H_

#include <cstdint>
#include <string>
#include <vector>

#include "server/api/broker_service.h"
#include "server/api/group_service.h"
#include "server/transactions/transactional_id.h"

namespace varve::server {

struct EndTransactionRequest {
  std::string id;
  ProducerPair pair;
  bool commit = false;
  std::vector<std::string> required_features;
};
struct EndTransactionReply {
  ProducerPair next;
};

struct AbortTransactionRequest {
  std::string id;
  std::vector<std::string> required_features;
};
struct AbortTransactionReply {};

enum class TransactionState : uint8_t { kEmpty = 1, kOngoing = 2, kCommitting = 3, kAborting = 4 };
struct TransactionSummary {
  std::string id;
  TransactionState state = TransactionState::kEmpty;
  ProducerPair pair;
  Nanos timeout = 0;
  WallTime begun;
  size_t partitions = 0;
};
struct ListTransactionsRequest {
  uint32_t page_size = 0;
  std::string page_token;
  std::vector<std::string> required_features;
};
struct ListTransactionsReply {
  std::vector<TransactionSummary> transactions;
  std::string next_page_token;
};

struct DescribeTransactionRequest {
  std::string id;
  std::vector<std::string> required_features;
};
struct DescribeTransactionReply {
  TransactionSummary summary;
  std::vector<TopicPartitions> topics;
  std::vector<DecidedTransaction> ended;
};

// Thread-safe; the rules of BrokerService hold.
class TransactionService {
 public:
  virtual ~TransactionService() = default;
  virtual void EndTransaction(RequestContext context, EndTransactionRequest request,
                              Reply<EndTransactionReply> reply) = 0;
  virtual void AbortTransaction(RequestContext context, AbortTransactionRequest request,
                                Reply<AbortTransactionReply> reply) = 0;
  virtual void ListTransactions(RequestContext context, ListTransactionsRequest request,
                                Reply<ListTransactionsReply> reply) = 0;
  virtual void DescribeTransaction(RequestContext context, DescribeTransactionRequest request,
                                   Reply<DescribeTransactionReply> reply) = 0;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_API_TRANSACTION_SERVICE_H_
