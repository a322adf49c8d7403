#include "server/partition/room_watch.h"

#include <utility>

namespace varve::server {

RoomWatch::RoomWatch(PartitionHost& host, const storage::DataDirectory& directory, Executor& shard,
                     const Clock& clock)
    : host_(host), directory_(directory), clock_(clock), timer_(shard, clock) {
  timer_.Arm(kInterval, [this] { Look(); });
}

void RoomWatch::Look() {
  const bool full = !directory_.AdmitData().ok();
  const bool changed = std::exchange(full_, full) != full;
  if (changed || (full && clock_.Now() >= told_ + kReminder)) {
    told_ = clock_.Now();
    host_.ForEach([](Partition& partition) { partition.ReviewRoom(); });
  }
  if (changed && full) host_.ReviewRetention();
  timer_.Arm(kInterval, [this] { Look(); });
}

}  // namespace varve::server
