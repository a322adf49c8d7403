// StartReads: the latest requests of Kafka clients that show where they began to read one log.
#ifndef VARVE_SERVER_PARTITION_LOG_START_READS_H_
#define VARVE_SERVER_PARTITION_LOG_START_READS_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <vector>

#include "server/api/peer_service.h"

namespace varve::server {

// A Kafka consumer tells its coordinator neither where it begins without a committed offset, nor
// that it has skipped deleted records. Only the leader sees both, and the group's metrics ask it.
// Nothing is stored or replicated. Confined to the partition's shard.
class StartReads {
 public:
  static constexpr size_t kMaxReads = 16;

  // Notes a read at or below the log start.
  void Add(const StartRead& read, WallTime now);
  // Notes that the reader has asked for the log's end, which a consumer does to begin there.
  void AddEnd(uint32_t reader, Offset end, WallTime now);
  // Whether the reader has read at the log start since that time of another broker's clock.
  [[nodiscard]] bool BeganAtStart(uint32_t reader, WallTime since) const;
  // The first end that the reader has been told since that time.
  [[nodiscard]] std::optional<Offset> FirstEnd(uint32_t reader, WallTime since) const;
  // The reads below the log start, oldest first.
  [[nodiscard]] std::vector<StartRead> Overtaken() const;

 private:
  struct TimedRead {
    StartRead read;
    WallTime time;
  };

  static void Remember(std::vector<TimedRead>& list, const TimedRead& timed);

  // Both have the oldest first. They are separate, so that a monitor of ends displaces no read.
  std::vector<TimedRead> reads_;
  std::vector<TimedRead> ends_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_LOG_START_READS_H_
