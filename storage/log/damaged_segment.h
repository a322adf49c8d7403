// Reading a segment that has damaged frames.
#ifndef VARVE_STORAGE_LOG_DAMAGED_SEGMENT_H_
#define VARVE_STORAGE_LOG_DAMAGED_SEGMENT_H_

#include <cstdint>
#include <optional>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "storage/lost_entries.h"
#include "storage/segment/segment.h"

namespace varve::storage {

// What the log knows of a segment without reading it.
struct DamagedSegment {
  Segment& segment;
  GroupId group;
  uint64_t end = 0;  // no frame lies beyond this position
  Index next_index;  // of the entry that follows the segment's last one
  Offset next_offset;
  bool extends_index = false;  // the segment is closed, and its index may end at the damage
  absl::Status cause;
};

// Like Segment::Read, but verifies every frame on the way and finds the sound ones behind a damaged
// frame. A result ends before the next damaged frame. Fails with a GapError only if the first entry
// that is asked for is damaged itself, or with an UnreadableGapError if a read has failed. Blocks.
absl::StatusOr<std::vector<Entry>> ReadAroundDamage(const DamagedSegment& damaged, Index from,
                                                    Index through, std::optional<Offset> skip_to,
                                                    size_t max_bytes);

// Reports every sound frame of the segment with its position, and every gap with the position
// behind it, in order. Its errors are those of the disk. Blocks.
absl::Status ScanAroundDamage(const DamagedSegment& damaged,
                              absl::FunctionRef<void(const Entry&, uint64_t)> on_entry,
                              absl::FunctionRef<void(const LogGap&, uint64_t)> on_gap);

}  // namespace varve::storage

#endif  // VARVE_STORAGE_LOG_DAMAGED_SEGMENT_H_
