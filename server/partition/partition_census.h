// PartitionCensus: how the replicas of one broker stand at a moment, added up.
#ifndef VARVE_SERVER_PARTITION_PARTITION_CENSUS_H_
#define VARVE_SERVER_PARTITION_PARTITION_CENSUS_H_

#include <cstdint>
#include <optional>

#include "common/base/types.h"
#include "server/partition/partition.h"

namespace varve::server {

// A pass of compaction reads everything: it is worth it when enough of the log is new.
inline bool IsDue(const CompactionBacklog& backlog) {
  const double least =
      backlog.min_dirty_ratio * static_cast<double>(backlog.waiting + backlog.compacted);
  return backlog.waiting > 0 &&
         backlog.mostly_garbage.value_or(static_cast<double>(backlog.waiting) >= least);
}

struct PartitionCensus {
  // Each replica is one of these; a learner is counted as such whatever its role.
  uint64_t leaders = 0, followers = 0, learners = 0, candidates = 0;
  // Of these the ones that know of no leader, internal partitions included.
  uint64_t without_leader = 0;
  uint64_t asleep = 0;
  uint64_t suspect = 0, damaged = 0;
  uint64_t compaction_waiting_bytes = 0;  // closed, and never compacted
  uint64_t compactions_due = 0;
  uint64_t apply_lag_max = 0;  // of the fold that lacks most
  uint64_t index_entries = 0;
  uint64_t index_lag_records = 0;  // committed offsets that the indexes of keys lack
  Term newest_term;
  // Of the partitions that are led here:
  uint64_t under_replicated = 0;
  uint64_t awaiting_maintenance = 0;  // of the under-replicated ones
  uint64_t without_spare = 0;         // no voter in sync can be missed
  uint64_t installs_under_way = 0;
  uint64_t configuration_changes = 0;  // not committed, or joint
  uint64_t uncommitted_entries = 0, uncommitted_bytes = 0;
  uint64_t producers = 0;  // idempotent ones that are remembered
  uint64_t follower_lag_entries = 0, follower_lag_entries_max = 0;

  // Committed records that readers of committed transactions do not get yet, and since when the
  // oldest transaction holds them back.
  uint64_t held_back_records = 0;
  std::optional<WallTime> held_back_since;
  uint64_t archived_bytes = 0, archived_segments = 0;
  ArchiveBacklog archive_backlog;
  // Of the transactional ids that are coordinated here:
  uint64_t transactions_open = 0;
  uint64_t markers_missing = 0;  // partitions that were not told yet how a transaction ended

  // On the partition's shard.
  void Add(const Partition& partition);
  void Add(const PartitionCensus& other);
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_PARTITION_CENSUS_H_
