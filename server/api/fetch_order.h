// FetchOrder: which partitions of a Fetch get its bytes first.
#ifndef VARVE_SERVER_API_FETCH_ORDER_H_
#define VARVE_SERVER_API_FETCH_ORDER_H_

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <numeric>
#include <vector>

#include "common/env/xoshiro.h"

namespace varve::server {

// One batch can fill a reply, so a fixed order would let a backlog starve the partitions behind it.
// The order is therefore a shuffle whose seed is the sum of the requested offsets. It changes
// whenever the reader advances, needs no state, and cannot fall into step with a client's own
// rotation. Until an offset is added, it is the order of the request.
class FetchOrder {
 public:
  void AddOffset(int64_t offset) { seed_ += static_cast<uint64_t>(offset); }

  // The item of the request with the lowest rank comes first.
  [[nodiscard]] uint64_t RankOf(size_t item) const {
    return seed_ == 0 ? item : SplitMix64(SplitMix64(seed_).Next() + item).Next();
  }
  // The items of a request with `count` partitions, in this order.
  [[nodiscard]] std::vector<size_t> Items(size_t count) const {
    std::vector<size_t> items(count);
    std::iota(items.begin(), items.end(), size_t{0});
    std::ranges::sort(items, {}, [this](size_t item) { return RankOf(item); });
    return items;
  }

 private:
  uint64_t seed_ = 0;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_API_FETCH_ORDER_H_
