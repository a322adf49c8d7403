// RoomWatch: tells the partitions of a broker when its disk is full, and when it is not any more.
#ifndef VARVE_SERVER_PARTITION_ROOM_WATCH_H_
#define VARVE_SERVER_PARTITION_ROOM_WATCH_H_

#include "common/env/clock.h"
#include "common/env/executor.h"
#include "server/partition/log/shard_timer.h"
#include "server/partition/partition_host.h"
#include "storage/data_directory.h"

namespace varve::server {

// Whoever gets entries looks by itself; this is for the others. Looks as long as it lives. Made and
// destroyed on its shard, or when that runs no more.
class RoomWatch {
 public:
  static constexpr Nanos kInterval = 100 * kMillisecond;
  // While the disk is full, partitions look again after so long: somebody else may have room to
  // lead now, and there may be new replicas here.
  static constexpr Nanos kReminder = kSecond;

  // All must outlive it.
  RoomWatch(PartitionHost& host, const storage::DataDirectory& directory, Executor& shard,
            const Clock& clock);

 private:
  void Look();

  PartitionHost& host_;
  const storage::DataDirectory& directory_;
  const Clock& clock_;
  bool full_ = false;
  MonoTime told_;
  ShardTimer timer_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_ROOM_WATCH_H_
