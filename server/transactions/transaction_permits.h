// TransactionPermits: which transactions may write to a partition, as its leader knows.
#ifndef VARVE_SERVER_TRANSACTIONS_TRANSACTION_PERMITS_H_
#define VARVE_SERVER_TRANSACTIONS_TRANSACTION_PERMITS_H_

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <utility>

#include "common/log/transaction_state.h"

namespace varve::server {

// A batch of a transaction enters the log only if the coordinator has the partition enlisted: then
// it will get a marker. The leader asks before the first batch of each pair. However late questions
// and answers arrive, nothing is let in behind the marker: the marker voids the permit, and batches
// wait while it is in flight.
//
// Pure and copyable. The table of decisions is in docs/internals/transactions.md, "The partition
// leader".
class TransactionPermits {
 public:
  enum class Verdict : uint8_t {
    kPermitted,
    kAsk,    // the coordinator; then say so with Asked
    kAsked,  // its answer, or a marker of the pair, is in flight
  };
  // `folded`: all that is committed.
  [[nodiscard]] Verdict Judge(const ProducerPair& pair, const StateItems& folded) const;
  void Asked(const ProducerPair& pair) { permits_[pair] = std::nullopt; }
  // The coordinator has enlisted the partition in the transaction of the pair.
  // `number` as in EnlistReply.
  void Permit(const ProducerPair& pair, uint64_t number = 0);
  // The number that came with the pair's permit; 0 without one.
  [[nodiscard]] uint64_t NumberOf(const ProducerPair& pair) const;
  // It has not, or cannot be asked.
  void Refuse(const ProducerPair& pair);
  // The transaction of the pair is over, and with it those before.
  void Forget(const ProducerPair& pair);
  // A marker of the pair is on its way into the log. Until the matching EndMarker, the open
  // transaction that the log shows permits nothing.
  void BeginMarker(const ProducerPair& pair) { markers_.insert(pair); }
  void EndMarker(const ProducerPair& pair) { markers_.erase(markers_.find(pair)); }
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
  std::map<ProducerPair, std::optional<uint64_t>> permits_;  // without a number: asked for
  std::multiset<ProducerPair> markers_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_TRANSACTIONS_TRANSACTION_PERMITS_H_
