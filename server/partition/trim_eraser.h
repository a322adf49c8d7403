// TrimEraser: removes trimmed records from the segment that holds the log start.
#ifndef VARVE_SERVER_PARTITION_TRIM_ERASER_H_
#define VARVE_SERVER_PARTITION_TRIM_ERASER_H_

#include <functional>
#include <memory>

#include "server/partition/log/local_replica.h"
#include "server/partition/log/partition_types.h"
#include "server/partition/log/shard_timer.h"
#include "server/partition/segment_mender.h"

namespace varve::server {

class Appender;

// A trim deletes only the files that lie wholly below the log start. Some time later, the leader
// closes the segment that is left, and every replica writes it anew without the trimmed records.
// While a disk is full, that happens at once. Confined to the shard.
class TrimEraser {
 public:
  // The references must outlive the eraser. `must_wait` tells that the files must stay as they are.
  TrimEraser(const LocalReplica& replica, Appender& appender, const LogPolicy& policy,
             std::function<bool()> must_wait);

  // Call when the log start may have moved, or the disk may have filled up. Cheap.
  void NoteLogStart();
  // Whether the disk of this replica is full, or that of a live follower.
  [[nodiscard]] bool SpaceIsUrgent() const;
  [[nodiscard]] bool rewriting() const { return mender_ != nullptr; }
  // No file holds a record before this offset.
  [[nodiscard]] Offset erased_below() const { return erased_below_; }
  void Stop();

 private:
  void Review();
  void ReviewIn(Nanos wait);

  const LocalReplica& replica_;
  Appender& appender_;
  const LogPolicy& policy_;
  const std::function<bool()> must_wait_;
  Offset erased_below_;
  Offset failed_below_;
  bool hurried_ = false;   // The timer was set for a full disk.
  uint32_t failures_ = 0;  // in a row
  ShardTimer timer_;
  std::unique_ptr<SegmentMender> mender_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_TRIM_ERASER_H_
