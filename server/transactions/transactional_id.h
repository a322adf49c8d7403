// What a coordinator knows of a transactional id, and how that is written: keys and values of
// docs/internals/transactions.md.
#ifndef VARVE_SERVER_TRANSACTIONS_TRANSACTIONAL_ID_H_
#define VARVE_SERVER_TRANSACTIONS_TRANSACTIONAL_ID_H_

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "common/base/topic_partition.h"
#include "common/base/types.h"
#include "common/env/clock.h"
#include "common/log/transaction_state.h"

namespace varve::server {

// Values as in varve.state.v1.
enum class TransactionDecider : uint8_t {
  kProducer = 0,
  kTimeout = 1,
  kSuccessor = 2,
  kOperator = 3,
};
inline constexpr size_t kTransactionDeciders = 4;
// "its producer", ...
std::string_view NameOf(TransactionDecider decider);

struct DecidedTransaction {
  ProducerPair pair;
  TransactionOutcome outcome = TransactionOutcome::kAborted;
  TransactionDecider by = TransactionDecider::kProducer;
  uint64_t number = 0;
  ProducerPair next;  // what the transaction after it runs under
  WallTime decided;
  // A classic producer ended it and goes on under the same id and epoch.
  [[nodiscard]] bool keeps_epoch() const { return next == pair; }
  bool operator==(const DecidedTransaction&) const = default;
};

struct TransactionalId {
  ProducerPair pair;      // of now
  ProducerPair previous;  // that the producer itself exchanged for `pair` (KIP-360), if it did
  Nanos timeout = 0;
  WallTime changed;
  Index metadata;                               // the topics below exist as of this entry
  WallTime begun;                               // of the transaction under `pair`, if there is one
  std::map<TopicPartition, WallTime> enlisted;  // in it, since when
  std::vector<DecidedTransaction> decided;      // the newest, ascending
  // Partitions of the last decided one that lack its marker; while there are any, none begins.
  std::map<TopicPartition, WallTime> unmarked;

  // Volatile: begins anew with each coordinator.
  MonoTime deadline;

  [[nodiscard]] bool ongoing() const { return !enlisted.empty(); }
  [[nodiscard]] bool completing() const { return !unmarked.empty(); }
  [[nodiscard]] bool idle() const { return !ongoing() && !completing(); }
  // Whether a classic transaction has ended under the current pair.
  [[nodiscard]] bool shares_pair() const { return !decided.empty() && decided.back().pair == pair; }
  // Tells the current transaction from earlier ones under the same pair: their markers have lower
  // decision numbers. 0 when there were none.
  [[nodiscard]] uint64_t current_number() const {
    return shares_pair() ? decided.back().number + 1 : 0;
  }
  // Whether `former` became the current pair without another instance of the producer taking over.
  [[nodiscard]] bool Succeeds(const ProducerPair& former) const;
  // The transaction that used the pair up, if it is remembered.
  [[nodiscard]] const DecidedTransaction* Find(const ProducerPair& pair) const;
};

enum class TransactionEntity : uint8_t { kTransactionalId = 1, kEnlistment = 2 };

struct TransactionKey {
  TransactionEntity type = TransactionEntity::kTransactionalId;
  std::string id;     // of a transactional id
  ProducerPair pair;  // of an enlistment, as the next
  TopicPartition partition;
  bool operator==(const TransactionKey&) const = default;
};

std::string EncodeTransactionKey(const TransactionKey& key);
// UNSUPPORTED_FEATURE for types and versions that this varve does not know, DATA_LOSS for the rest.
absl::StatusOr<TransactionKey> DecodeTransactionKey(std::string_view bytes);

// Without enlistments and markers, which are entities of their own.
std::string TransactionalIdValue(const TransactionalId& id);
// DATA_LOSS; UNSUPPORTED_FEATURE for an unknown protocol.
absl::StatusOr<TransactionalId> ReadTransactionalIdValue(std::string_view value);
std::string EnlistmentValue(WallTime enlisted);
absl::StatusOr<WallTime> ReadEnlistmentValue(std::string_view value);

}  // namespace varve::server

#endif  // VARVE_SERVER_TRANSACTIONS_TRANSACTIONAL_ID_H_
