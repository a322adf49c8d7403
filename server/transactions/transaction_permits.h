// TransactionPermits: which transactions may write to a partition, as its leader knows.
#ifndef VARVE_SERVER_TRANSACTIONS_TRANSACTION_PERMITS_H_
#define VARVE_SERVER_TRANSACTIONS_TRANSACTION_PERMITS_H_

#include <cstdint>
#include <map>
#include <utility>

#include "common/log/transaction_state.h"

namespace varve::server {

// A batch of a transaction enters the log only if the coordinator has the partition enlisted: then
// it will get a marker. The leader asks before the first batch of each pair. However late questions
// and answers arrive, nothing is let in behind the marker: that uses the pair up (ProducerLedger).
//
// Pure and copyable. The table of decisions is in docs/internals/transactions.md, "What the leader of a
// partition decides".
class TransactionPermits {
 public:
  enum class Verdict : uint8_t {
    kPermitted,
    kAsk,    // the coordinator; then say so with Asked
    kAsked,  // its answer is under way
  };
  // `folded`: all that is committed.
  [[nodiscard]] Verdict Judge(const ProducerPair& pair, const StateItems& folded) const;
  void Asked(const ProducerPair& pair) { permits_[pair] = false; }
  // The coordinator has enlisted the partition in the transaction of the pair.
  void Permit(const ProducerPair& pair);
  // It has not, or cannot be asked.
  void Refuse(const ProducerPair& pair);
  // The transaction of the pair is over, and with it those before.
  void Forget(const ProducerPair& pair);
  // Permits hold for as long as this replica leads.
  void Clear() { permits_.clear(); }
  // Equal for those that decide equally; for explorers of states.
  template <typename H>
  friend H AbslHashValue(H h, const TransactionPermits& permits) {
    for (const auto& [pair, given] : permits.permits_)
      h = H::combine(std::move(h), pair.producer, pair.epoch, given);
    return H::combine(std::move(h), permits.permits_.size());
  }

 private:
  std::map<ProducerPair, bool> permits_;  // false: asked for
};

}  // namespace varve::server

#endif  // VARVE_SERVER_TRANSACTIONS_TRANSACTION_PERMITS_H_
