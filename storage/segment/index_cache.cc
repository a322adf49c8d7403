#include "storage/segment/index_cache.h"

namespace varve::storage {
namespace {

size_t CachedBytesOf(const SharedRows& rows) {
  constexpr size_t kOverheadBytes = 128;  // the vector, its reference count and two nodes
  return rows->capacity() * sizeof(IndexRow) + kOverheadBytes;
}

}  // namespace

void IndexCache::Keep(const SharedRows& rows) {
  const std::lock_guard lock(mutex_);
  const auto [place, added] = places_.try_emplace(rows.get());
  if (!added) return ages_.splice(ages_.end(), ages_, place->second);
  place->second = ages_.insert(ages_.end(), rows);
  bytes_ += CachedBytesOf(rows);
  while (bytes_ > capacity_ && ages_.size() > 1) {
    bytes_ -= CachedBytesOf(ages_.front());
    places_.erase(ages_.front().get());
    ages_.pop_front();
  }
}

size_t IndexCache::bytes() const {
  const std::lock_guard lock(mutex_);
  return bytes_;
}

}  // namespace varve::storage
