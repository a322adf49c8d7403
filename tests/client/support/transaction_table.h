// What coordinators of transactions decide, as docs/internals/transactions.md has it: a model,
// small and apart from the broker's own code, for tests of the client.
#ifndef VARVE_TESTS_CLIENT_SUPPORT_TRANSACTION_TABLE_H_
#define VARVE_TESTS_CLIENT_SUPPORT_TRANSACTION_TABLE_H_

#include <cstdint>
#include <map>
#include <string>
#include <utility>

#include "common/base/error.h"

namespace varve::testing {

class TransactionTable {
 public:
  using Pair = std::pair<int64_t, int32_t>;  // producer id and epoch
  enum class Fate { kOpen, kCommitted, kAborted, kFenced };

  // A producer begins, and fences whoever had the id.
  Pair Init(const std::string& id, int64_t new_producer_id) {
    const auto at = current_.find(id);
    if (at == current_.end()) return current_[id] = {new_producer_id, 0};
    fates_[at->second] = Fate::kFenced;
    ++at->second.second;
    return at->second;
  }
  // Whether a batch may be appended.
  [[nodiscard]] Reason Judge(const std::string& id, const Pair& pair) const {
    const auto at = current_.find(id);
    if (at != current_.end() && at->second == pair) return Reason::OK;
    const bool ended = FateOf(pair) == Fate::kCommitted || FateOf(pair) == Fate::kAborted;
    return ended ? Reason::TRANSACTION_ABORTED : Reason::PRODUCER_FENCED;
  }
  // The next pair, unless the transaction had ended otherwise.
  Reason End(const std::string& id, const Pair& pair, bool commit, Pair* next) {
    const Fate wanted = commit ? Fate::kCommitted : Fate::kAborted;
    const auto at = current_.find(id);
    if (at == current_.end()) return Reason::UNKNOWN_TRANSACTION;
    if (at->second == pair) {
      fates_[pair] = wanted;
      ++at->second.second;
    }
    const Fate fate = FateOf(pair);
    *next = {pair.first, pair.second + 1};
    if (fate == wanted) return Reason::OK;
    if (fate == Fate::kCommitted) return Reason::TRANSACTION_COMMITTED;
    return fate == Fate::kAborted ? Reason::TRANSACTION_ABORTED : Reason::PRODUCER_FENCED;
  }
  // By its timeout, or an operator.
  Reason Abort(const std::string& id) {
    const auto at = current_.find(id);
    if (at == current_.end()) return Reason::UNKNOWN_TRANSACTION;
    Pair next;
    return End(id, Pair(at->second), false, &next);
  }
  [[nodiscard]] Fate FateOf(const Pair& pair) const {
    const auto fate = fates_.find(pair);
    return fate == fates_.end() ? Fate::kOpen : fate->second;
  }
  [[nodiscard]] const std::map<std::string, Pair>& current() const { return current_; }

 private:
  std::map<std::string, Pair> current_;
  std::map<Pair, Fate> fates_;
};

}  // namespace varve::testing

#endif  // VARVE_TESTS_CLIENT_SUPPORT_TRANSACTION_TABLE_H_
