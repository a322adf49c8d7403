// StartReads: the latest requests that show where clients began to read one log.
#ifndef VARVE_SERVER_PARTITION_LOG_START_READS_H_
#define VARVE_SERVER_PARTITION_LOG_START_READS_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <vector>

#include "server/api/peer_service.h"

namespace varve::server {

// A Kafka consumer does not tell its coordinator where it begins without a committed offset, and no
// consumer says that it has skipped deleted records. Only the leader sees both. The coordinator
// asks within seconds, and stores the result with the group. Confined to the partition's shard.
class StartReads {
 public:
  static constexpr size_t kMaxReads = 64;

  // A fetch with which the Kafka client with that KafkaReaderKey began or sought.
  struct Request {
    uint32_t reader = 0;
    Offset offset;
    WallTime time;
  };
  struct Start {
    Offset offset;
    bool is_certain = false;
  };

  // A seek soon after a start at `previous` replaces that start.
  void AddStart(const Request& read, Offset previous);
  // Where the reader first began after `since`, which is a time of another broker's clock.
  [[nodiscard]] std::optional<Start> StartOf(uint32_t reader, WallTime since) const;

  void AddRefused(const RefusedRead& read);
  // Oldest first. A repeated read has the time of the first one.
  [[nodiscard]] const std::vector<RefusedRead>& refused() const { return refused_; }

 private:
  std::vector<Request> starts_;  // oldest first
  std::vector<RefusedRead> refused_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_LOG_START_READS_H_
