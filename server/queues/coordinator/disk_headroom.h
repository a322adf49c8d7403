// DiskHeadroom: refuses new messages before the disk is full.
#ifndef VARVE_SERVER_QUEUES_COORDINATOR_DISK_HEADROOM_H_
#define VARVE_SERVER_QUEUES_COORDINATOR_DISK_HEADROOM_H_

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "common/base/types.h"
#include "common/env/clock.h"
#include "common/env/executor.h"
#include "common/env/file_system.h"

namespace varve::server {

// A broker whose disk is nearly full tells the others this often.
inline constexpr Nanos kLowDiskReportInterval = 500 * kMillisecond;

// Space returns only after acknowledgements are written, the state store is flushed and segments
// are rewritten. Each of these needs free space, so publishes stop while there still is some.
// Confined to the shard; the file system is asked on `reader`.
class DiskHeadroom {
 public:
  // Without `files`, there is always room. All must outlive the executors.
  DiskHeadroom(FileSystem* files, std::string directory, Executor& shard, Executor& reader);

  // NO_SPACE if the disk was nearly full when it was last asked. Asks again if that is long ago.
  const absl::Status& Check(MonoTime now);

  // Takes the report of another broker, which holds until three more are overdue.
  void NoteLow(NodeId node, MonoTime now) { low_at_[node] = now; }
  // As Check, and also NO_SPACE while one of the replicas reports a nearly full disk. The error
  // names the broker, and is the same for every partition.
  absl::Status CheckAll(MonoTime now, NodeId self, const std::vector<ReplicaId>& replicas);

 private:
  struct State {
    absl::Status room;
    bool asking = false;
  };

  FileSystem* const files_;
  const std::string directory_;
  Executor& shard_;
  Executor& reader_;
  const std::shared_ptr<State> state_ = std::make_shared<State>();
  std::optional<MonoTime> asked_at_;
  std::map<NodeId, MonoTime> low_at_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_QUEUES_COORDINATOR_DISK_HEADROOM_H_
