// BatchSizeLimit: keeps batches small until the link has proved to be fast.
#ifndef VARVE_CLIENT_PRODUCER_BATCH_SIZE_LIMIT_H_
#define VARVE_CLIENT_PRODUCER_BATCH_SIZE_LIMIT_H_

#include <algorithm>
#include <cstddef>

#include "common/base/limits.h"
#include "common/env/clock.h"

namespace varve::client {

// A broker says nothing while a batch is arriving. On a slow link, a large batch would therefore
// outlast the keepalive, and each change of a leader would waste all of it. Not thread-safe.
class BatchSizeLimit {
 public:
  // Batches of the size that the program has asked for are never split.
  explicit BatchSizeLimit(size_t batch_bytes)
      : least_(std::max<size_t>(batch_bytes, 128 * limits::kKiB)), part_bytes_(least_) {}

  [[nodiscard]] bool MustSplit(size_t bytes) const { return bytes > 4 * part_bytes_; }
  [[nodiscard]] size_t part_bytes() const { return part_bytes_; }

  void OnAcknowledged(size_t bytes, Nanos round_trip) {
    if (round_trip < kSecond) part_bytes_ = std::max(part_bytes_, 2 * bytes);
    if (round_trip > 4 * kSecond) part_bytes_ = std::max(least_, part_bytes_ / 2);
  }

 private:
  const size_t least_;
  size_t part_bytes_;
};

}  // namespace varve::client

#endif  // VARVE_CLIENT_PRODUCER_BATCH_SIZE_LIMIT_H_
