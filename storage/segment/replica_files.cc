#include "storage/segment/replica_files.h"

#include <algorithm>

namespace varve::storage {
namespace {

template <class Holds>
size_t LastSegmentWhere(const std::vector<PlacedSegment>& segments, Holds holds) {
  const auto count =
      std::partition_point(segments.begin(), segments.end(), holds) - segments.begin();
  return count == 0 ? 0 : static_cast<size_t>(count - 1);
}

}  // namespace

size_t SegmentWith(const ReplicaFiles& files, Index index) {
  return LastSegmentWhere(files.segments, [index](const PlacedSegment& placed) {
    return placed.segment->first_index() <= index;
  });
}

size_t SegmentWith(const ReplicaFiles& files, Offset offset) {
  return LastSegmentWhere(files.segments, [offset](const PlacedSegment& placed) {
    return placed.segment->base_offset() <= offset;
  });
}

}  // namespace varve::storage
