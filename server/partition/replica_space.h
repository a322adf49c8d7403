// ReplicaSpace: how a replica behaves when disks fill up.
#ifndef VARVE_SERVER_PARTITION_REPLICA_SPACE_H_
#define VARVE_SERVER_PARTITION_REPLICA_SPACE_H_

#include "absl/status/status.h"
#include "server/partition/log/local_replica.h"
#include "storage/data_directory.h"

namespace varve::server {

class LogStoreAdapter;

// Reports this disk's state (ok, low or full) to the Raft group, refuses appends that a majority
// cannot store, and moves leadership to a replica with free space (docs/internals/design-notes.md).
// It stores nothing. Confined to the shard.
class ReplicaSpace {
 public:
  // The references must outlive this object.
  ReplicaSpace(const LocalReplica& replica, storage::DataDirectory& directory,
               const LogStoreAdapter& log_store)
      : replica_(replica), directory_(directory), log_store_(log_store) {}

  // Passes the current disk state to the Raft core.
  void Refresh() { Report(FindRoom()); }
  // Also transfers leadership if this disk is low or full.
  void ReviewRoom();
  // Returns NO_SPACE unless this disk and those of a majority can take an append.
  absl::Status CheckRoom();

 private:
  [[nodiscard]] storage::SpaceClass space_class() const;
  [[nodiscard]] raft::Room FindRoom() const;
  void Report(raft::Room room);
  void TransferToFreeDisk();

  const LocalReplica& replica_;
  storage::DataDirectory& directory_;
  const LogStoreAdapter& log_store_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_REPLICA_SPACE_H_
