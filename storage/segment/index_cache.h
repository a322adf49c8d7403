// IndexCache: keeps the most recently used indexes of sealed segments in memory.
#ifndef VARVE_STORAGE_SEGMENT_INDEX_CACHE_H_
#define VARVE_STORAGE_SEGMENT_INDEX_CACHE_H_

#include <cstddef>
#include <list>
#include <map>
#include <memory>
#include <mutex>
#include <vector>

#include "storage/format/index_row.h"

namespace varve::storage {

using SharedRows = std::shared_ptr<const std::vector<IndexRow>>;

// A sealed segment refers to its rows weakly, so they exist while this cache or a reader holds
// them. The cache always keeps the last index, whatever its size. Thread-safe.
class IndexCache {
 public:
  explicit IndexCache(size_t capacity_bytes) : capacity_(capacity_bytes) {}

  // Adds the index or notes another use of it, and evicts the least recently used ones.
  void Keep(const SharedRows& rows);
  [[nodiscard]] size_t bytes() const;

 private:
  const size_t capacity_;
  mutable std::mutex mutex_;    // guards all below
  std::list<SharedRows> ages_;  // least recently used first
  std::map<const void*, std::list<SharedRows>::iterator> places_;
  size_t bytes_ = 0;
};

}  // namespace varve::storage

#endif  // VARVE_STORAGE_SEGMENT_INDEX_CACHE_H_
