// StartReads: the latest reads of Kafka clients at or below the start of one log.
#ifndef VARVE_SERVER_PARTITION_LOG_START_READS_H_
#define VARVE_SERVER_PARTITION_LOG_START_READS_H_

#include <cstddef>
#include <cstdint>
#include <vector>

#include "server/api/peer_service.h"

namespace varve::server {

// A Kafka consumer tells its coordinator neither where it begins without a committed offset, nor
// that it has skipped deleted records. Only the leader sees both, and the group's metrics ask it.
// Nothing is stored or replicated. Confined to the partition's shard.
class StartReads {
 public:
  static constexpr size_t kMaxReads = 16;

  void Add(const StartRead& read, WallTime now);
  // Whether the reader has read at the log start since that time of another broker's clock.
  [[nodiscard]] bool BeganAtStart(uint32_t reader, WallTime since) const;
  // The reads below the log start, oldest first.
  [[nodiscard]] std::vector<StartRead> Overtaken() const;

 private:
  struct TimedRead {
    StartRead read;
    WallTime time;
  };

  std::vector<TimedRead> reads_;  // oldest first
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_LOG_START_READS_H_
