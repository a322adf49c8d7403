// Reads a damaged active segment in full, to learn what recovery otherwise takes from a few frames.
#ifndef VARVE_STORAGE_RECOVERY_ACTIVE_SEGMENT_SCAN_H_
#define VARVE_STORAGE_RECOVERY_ACTIVE_SEGMENT_SCAN_H_

#include <deque>
#include <optional>
#include <vector>

#include "absl/status/statusor.h"
#include "storage/lost_entries.h"
#include "storage/replica_state.h"
#include "storage/segment/replica_files.h"
#include "storage/segment/segment.h"

namespace varve::storage {

// The fields other than `gaps` mean the same as in ReplicaFiles.
struct ActiveSegmentScan {
  std::vector<LogGap> gaps;
  std::vector<EpochStart> epochs;
  std::deque<EntryEnd> tail;  // Its last position is the segment's end.
  std::deque<PendingTrim> pending_trims;
};

// Succeeds if the segment has damaged entries, all of them are synced and committed, and their
// neighbours or the journal determine their terms. The replica then knows everything that it needs
// to vote. `earlier` has the terms before the segment, if they are known. Builds the segment's
// index anew. Errors are those of the disk. Blocks.
absl::StatusOr<std::optional<ActiveSegmentScan>> ScanActiveSegment(
    Segment& segment, const ReplicaRecord& record,
    const std::optional<std::vector<EpochStart>>& earlier);

}  // namespace varve::storage

#endif  // VARVE_STORAGE_RECOVERY_ACTIVE_SEGMENT_SCAN_H_
