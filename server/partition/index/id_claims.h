// IdClaims: the ids that calls of one partition are storing at the moment.
#ifndef VARVE_SERVER_PARTITION_INDEX_ID_CLAIMS_H_
#define VARVE_SERVER_PARTITION_INDEX_ID_CLAIMS_H_

#include <algorithm>
#include <cstdint>
#include <functional>
#include <map>
#include <utility>
#include <vector>

#include "common/env/await.h"

namespace varve::server {

// The index has only committed records. A call therefore claims its ids from before its search
// until its append is decided, and another call with one of them waits. Confined to the shard.
class IdClaims {
 public:
  // Gives its ids back when it is destroyed, which must be before the IdClaims is.
  class Claim {
   public:
    Claim(IdClaims& owner, std::vector<uint64_t> hashes)
        : owner_(owner), hashes_(std::move(hashes)) {
      for (const uint64_t hash : hashes_) owner_.waiting_.try_emplace(hash);
    }
    Claim(Claim&& other) noexcept
        : owner_(other.owner_), hashes_(std::exchange(other.hashes_, {})) {}
    ~Claim() {
      for (const uint64_t hash : hashes_) {
        const auto released = owner_.waiting_.extract(hash);
        if (released.empty()) continue;  // The call had the id twice.
        for (const auto& wake : released.mapped()) wake(true);
      }
    }

   private:
    IdClaims& owner_;
    std::vector<uint64_t> hashes_;
  };

  explicit IdClaims(Executor& shard) : shard_(shard) {}

  // It takes all ids at once, so two calls cannot wait for each other.
  Async<Claim> Take(std::vector<uint64_t> hashes) {
    const auto is_claimed = [this](uint64_t hash) { return waiting_.contains(hash); };
    for (;;) {
      const auto claimed = std::ranges::find_if(hashes, is_claimed);
      if (claimed == hashes.end()) co_return Claim(*this, std::move(hashes));
      const Future<bool> released(shard_);
      waiting_[*claimed].emplace_back(released.Setter());
      co_await released;
    }
  }

 private:
  Executor& shard_;
  std::map<uint64_t, std::vector<std::function<void(bool)>>> waiting_;  // by claimed hash
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_INDEX_ID_CLAIMS_H_
