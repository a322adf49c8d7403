#include "server/transactions/transaction_permits.h"

#include "server/transactions/transaction_defect.h"

namespace varve::server {

TransactionPermits::Verdict TransactionPermits::Judge(const ProducerPair& pair,
                                                      const StateItems& folded) const {
  if (Planted(TransactionDefect::kUnasked)) return Verdict::kPermitted;
  if (markers_.contains(pair)) return Verdict::kAsked;
  // Whatever is open in the log is enlisted.
  if (const auto open = FindOpenTransaction(folded, pair.producer); open && open->pair == pair)
    return Verdict::kPermitted;
  const auto at = permits_.find(pair);
  if (at == permits_.end()) return Verdict::kAsk;
  return at->second ? Verdict::kPermitted : Verdict::kAsked;
}

void TransactionPermits::Permit(const ProducerPair& pair, uint64_t number) {
  if (Planted(TransactionDefect::kPermitForAnyPair)) WronglyPermitAll(number, &permits_);
  if (const auto at = permits_.find(pair); at != permits_.end()) at->second = number;
}

uint64_t TransactionPermits::NumberOf(const ProducerPair& pair) const {
  const auto at = permits_.find(pair);
  return at == permits_.end() ? 0 : at->second.value_or(0);
}

void TransactionPermits::Refuse(const ProducerPair& pair) { permits_.erase(pair); }

void TransactionPermits::Forget(const ProducerPair& pair) {
  permits_.erase(permits_.lower_bound({pair.producer, 0}), permits_.upper_bound(pair));
}

}  // namespace varve::server
