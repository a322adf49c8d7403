// TransactionGate: batches of transactions wait here until the partition's leader may append them.
#ifndef VARVE_SERVER_PARTITION_PRODUCERS_TRANSACTION_GATE_H_
#define VARVE_SERVER_PARTITION_PRODUCERS_TRANSACTION_GATE_H_

#include <functional>
#include <map>
#include <string>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "common/base/types.h"
#include "common/env/executor.h"
#include "common/env/lifetime.h"
#include "server/transactions/transaction_permits.h"

namespace varve::server {

// The way to the coordinators of transactions, wherever they are. Thread-safe.
class Enlister {
 public:
  // With the number of the transaction, as in EnlistReply.
  using Done = absl::AnyInvocable<void(absl::StatusOr<uint64_t>)>;
  virtual ~Enlister() = default;
  // Asks the coordinator of the id to enlist the partition of this group, or with `verify_only`
  // whether the producer has enlisted it. `done` on any thread.
  virtual void Enlist(const std::string& id, const ProducerPair& pair, GroupId partition,
                      bool verify_only, Done done) = 0;
};

struct TransactionGateParts {
  GroupId group;
  Executor& shard;
  Enlister* enlister = nullptr;  // null: there are no transactions here
  // What is committed, once this leader knows all of it; null until then.
  std::function<const StateItems*()> known;
};

// Batches of one pair go on in the order in which they came. Confined to its shard.
class TransactionGate {
 public:
  // With OK the batch is to be appended now; else it is to be refused.
  using Then = absl::AnyInvocable<void(absl::Status)>;
  explicit TransactionGate(TransactionGateParts parts);

  // `then` may run within the call. `verify_only`: a classic producer must have added the partition
  // to its transaction itself.
  void Enter(std::string id, const ProducerPair& pair, Then then, bool verify_only = false);
  // Within `then`: the lowest decision number of a marker that ends this transaction.
  [[nodiscard]] uint64_t TransactionNumber(const ProducerPair& pair) const {
    return permits_.NumberOf(pair);
  }
  // The transaction of the pair is over. Answers that are under way count no more.
  void Forget(const ProducerPair& pair);
  // As Forget, and batches of the pair wait until the marker is committed or has failed.
  void BeginMarker(const ProducerPair& pair);
  void EndMarker(const ProducerPair& pair);
  // More is known.
  void Review();
  // This replica does not lead any more, or in another term.
  void Clear(const absl::Status& why);

 private:
  struct Waiting {
    std::string id;
    Then then;
    bool verify_only = false;
  };
  void Look(const ProducerPair& pair);
  void Ask(const ProducerPair& pair);
  void OnAnswer(const ProducerPair& pair, uint64_t question,
                const absl::StatusOr<uint64_t>& answer);
  void Release(const ProducerPair& pair, const absl::Status& verdict);

  const TransactionGateParts parts_;
  TransactionPermits permits_;
  uint64_t questions_ = 0;
  std::map<ProducerPair, uint64_t> asked_;  // the newest question about each, until it is answered
  std::map<ProducerPair, std::vector<Waiting>> waiting_;
  Lifetime lifetime_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_PRODUCERS_TRANSACTION_GATE_H_
