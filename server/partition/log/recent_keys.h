// RecentKeys: where the keys of the latest records of a partition were written
// (docs/internals/idempotence.md#conditions-on-keys).
#ifndef VARVE_SERVER_PARTITION_LOG_RECENT_KEYS_H_
#define VARVE_SERVER_PARTITION_LOG_RECENT_KEYS_H_

#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <span>
#include <utility>

#include "common/base/types.h"
#include "server/partition/producers/client_limits.h"

namespace varve::server {

// Knows the key of each record in a range of offsets that ends at end(), and nothing about earlier
// records. It counts towards the broker's limit until it is destroyed. Not thread-safe.
class RecentKeys {
 public:
  RecentKeys(Offset start, std::shared_ptr<ClientLimits> limits)
      : limits_(std::move(limits)), end_(start), unknown_below_(start) {}
  RecentKeys(const RecentKeys&) = delete;
  RecentKeys& operator=(const RecentKeys&) = delete;
  ~RecentKeys() { limits_->recent_keys -= records_.size(); }

  // Adds records at end(). At a limit, each one takes the place of the oldest.
  void Add(std::span<const uint64_t> key_hashes);
  // The offset after the latest known record with this key, or 0.
  [[nodiscard]] Offset EndOf(uint64_t key_hash) const;
  // Any key may have been written below this offset. It never falls.
  [[nodiscard]] Offset unknown_below() const { return unknown_below_; }
  [[nodiscard]] Offset end() const { return end_; }

 private:
  bool TryGrow();
  void EvictOldest();

  const std::shared_ptr<ClientLimits> limits_;
  Offset end_;
  Offset unknown_below_;
  std::deque<uint64_t> records_;  // the key hashes of the offsets just below end_
  // Clients choose the keys, so they could fill one bucket of a hash table.
  std::map<uint64_t, Offset> ends_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_LOG_RECENT_KEYS_H_
