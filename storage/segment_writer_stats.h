// SegmentWriterStats: the background work on segment files since the start.
#ifndef VARVE_STORAGE_SEGMENT_WRITER_STATS_H_
#define VARVE_STORAGE_SEGMENT_WRITER_STATS_H_

#include <cstdint>

#include "common/env/clock.h"

namespace varve::storage {

struct SegmentWriterStats {
  uint64_t created = 0;  // segment files that appends started
  uint64_t syncs = 0;    // one for each replica in a sync pass
  Nanos sync_time = 0;   // of those, with the removal of trimmed segments
};

}  // namespace varve::storage

#endif  // VARVE_STORAGE_SEGMENT_WRITER_STATS_H_
