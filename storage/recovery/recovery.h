// Recovery: from what a crash left to a directory that may acknowledge again.
// docs/internals/formats.md, "What a crash leaves, and what recovery does".
#ifndef VARVE_STORAGE_RECOVERY_RECOVERY_H_
#define VARVE_STORAGE_RECOVERY_RECOVERY_H_

#include <map>
#include <memory>
#include <set>
#include <string>

#include "absl/status/statusor.h"
#include "storage/data_directory.h"
#include "storage/disk/io_pool.h"
#include "storage/recovery/recovery_progress.h"
#include "storage/recovery_table.h"
#include "storage/segment/replica_files.h"

namespace varve::storage {

struct DirectoryPaths {
  explicit DirectoryPaths(const std::string& root)
      : root(root),
        lock(JoinPath(root, "LOCK")),
        identity(JoinPath(root, "identity")),
        journal(JoinPath(root, "journal")),
        groups(JoinPath(root, "groups")),
        trash(JoinPath(root, "trash")),
        reserve(JoinPath(root, "reserve")),
        scrub(JoinPath(root, "scrub")) {}
  std::string root, lock, identity, journal, groups, trash, reserve, scrub;
};

struct Recovered {
  Checkpoint checkpoint;  // to begin the journal from: replicas as of the end, everything synced
  PeerMark mark;          // of this node, before this start
  std::map<GroupId, std::shared_ptr<ReplicaFiles>> replicas;
  std::set<GroupId> newly_suspect;  // by what is found now, not by what was recorded
  RecoveryReport report;
};

// The defaults suit the offline tools, which read every segment.
struct RecoveryOptions {
  RecoveryTrace* trace = nullptr;        // counts the rows of the tables
  size_t most_segments_read = SIZE_MAX;  // see DataDirectoryOptions
  size_t max_unsynced_files = 512;
  // Lists and syncs several replicas at once.
  std::shared_ptr<IoPool> pool = std::make_shared<IoPool>(std::vector<Executor*>());
  RecoveryProgress progress = {};
};

// Brings the segments to what the journal says and makes that durable. The directory's lock is
// held. Every step may be repeated after another crash. DATA_LOSS names file and position; nothing
// is shortened then.
// Decides by the tables of recovery_table.h.
absl::StatusOr<Recovered> Recover(const SegmentContext& context, const DirectoryPaths& paths,
                                  RecoveryOptions options = {});

}  // namespace varve::storage

#endif  // VARVE_STORAGE_RECOVERY_RECOVERY_H_
