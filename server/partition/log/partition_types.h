// The plain values that Partition and its components exchange with their callers.
#ifndef VARVE_SERVER_PARTITION_LOG_PARTITION_TYPES_H_
#define VARVE_SERVER_PARTITION_LOG_PARTITION_TYPES_H_

#include <cstdint>
#include <optional>
#include <vector>

#include "common/base/types.h"
#include "common/log/entry.h"
#include "common/log/unused_offsets.h"
#include "server/api/messages.h"

namespace varve::server {

// What the leader of a partition does about the object store (docs/internals/tiered-storage.md).
struct TierPolicy {
  bool enabled = false;
  bool copies = false;   // closed segments are uploaded, and evicted afterwards
  bool deletes = false;  // the topic is not tiered any more, and gives up its archived segments
  // -1: no limit.
  int64_t local_retention_ms = -1;
  int64_t local_retention_bytes = -1;
  Index settings_index;  // of the metadata from which this comes
  bool operator==(const TierPolicy&) const = default;

  [[nodiscard]] bool applies() const { return enabled || deletes; }
};

// Closed segments that wait for their upload.
struct ArchiveBacklog {
  uint64_t bytes = 0;
  std::optional<WallTime> since;  // when the oldest was closed
};

// What the leader of a partition does about its segments, from the topic's settings.
struct LogPolicy {
  uint64_t segment_bytes = 0;  // a new segment begins when the active one has reached it
  // -1: no limit. Times are ages by append time, in ms.
  int64_t segment_ms = -1;
  int64_t retention_ms = -1;
  int64_t retention_bytes = -1;  // whole segments go while so much stays
  // On every replica, of a keyed log (docs/internals/compaction.md).
  bool compacts = false;
  bool retains_all = false;  // nothing is trimmed
  bool is_folded = false;    // its owner says how far: NoteFolded
  int64_t delete_retention_ms = 0;
  int64_t min_compaction_lag_ms = 0;
  int64_t max_compaction_lag_ms = -1;  // a pass starts when uncompacted records are this old
  double min_dirty_ratio = 0.5;        // or are this share of the closed segments
  TierPolicy tier = {};
  bool mirrored = false;  // only its mirror may append
  bool indexed = false;   // every replica keeps an index of the keys
  // The leader fills the log up to the end of these gaps before it appends a client's batch.
  UnusedOffsets gaps = {};
  // A leader of a lower term calls an election for this one (server/cluster/new_history.h).
  Term least_term = {};
  // A reader's leader epoch below this one may be that of a mirror's source.
  Term first_own_term = {};
  WallTime restored = {};  // Deletion by age pauses for a day after the restore of the topic.
  bool operator==(const LogPolicy&) const = default;
};

// Closed segments of a log that is compacted, in bytes.
struct CompactionBacklog {
  uint64_t waiting = 0;    // for their first pass
  uint64_t compacted = 0;  // the others
  // Whether most of the log is garbage, if its owner says how much of it is live.
  std::optional<bool> mostly_garbage = std::nullopt;
  double min_dirty_ratio = 0.5;  // 0 once the oldest uncompacted record is overdue
};

// Where the replicas of a partition are to be, as the metadata says. Its leader brings the group
// there.
struct ReplicaGoal {
  std::vector<ReplicaId> replicas;    // empty: the group is not moved from here
  bool report_reached = false;        // the controller waits for it
  std::vector<ReplicaId> wiped = {};  // former replicas whose broker has another data directory
  bool operator==(const ReplicaGoal&) const = default;
};

struct ReadOutcome {
  std::vector<Entry>
      entries;  // committed Data entries; the first may begin before the offset asked for
  Offset next_offset;
  LogBounds bounds;
  Term leader_epoch;  // belongs to next_offset, as in ReadPoint
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_LOG_PARTITION_TYPES_H_
