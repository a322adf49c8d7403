// LogPin: keeps a replica's files as they are while the backup reads them.
#ifndef VARVE_SERVER_PARTITION_LOG_PIN_H_
#define VARVE_SERVER_PARTITION_LOG_PIN_H_

#include <cstdint>

#include "common/env/clock.h"
#include "server/partition/log/shard_timer.h"
#include "storage/partition_log.h"

namespace varve::server {

class LocalReplica;
class LogCleaner;

// While the pin is set, no compaction pass starts and no trimmed file is removed. It lapses by
// itself after its time, and when the log has grown by a quarter and at least kLeastGrowth, so a
// slow store cannot fill the disk. Confined to the shard.
class LogPin {
 public:
  static constexpr uint64_t kLeastGrowth = uint64_t{64} << 20;

  LogPin(LocalReplica& replica, LogCleaner& cleaner);

  // Setting it again extends the time, but not the growth.
  void Set(Nanos duration);
  void Release();
  // Whether a pass that began earlier may still replace files.
  [[nodiscard]] bool compacting() const;
  [[nodiscard]] storage::PartitionLog& log() const;

 private:
  void Review();

  LocalReplica& replica_;
  LogCleaner& cleaner_;
  ShardTimer timer_;
  bool set_ = false;
  MonoTime until_;
  uint64_t most_bytes_ = 0;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_LOG_PIN_H_
