#include "storage/segment/index_saves.h"

#include <algorithm>

#include "common/base/error.h"

namespace varve::storage {

void IndexSaves::Collect(const ReplicaFiles& replica,
                         const std::vector<std::shared_ptr<Segment>>& written) {
  // A truncation can reopen a segment until the start of the next one is committed.
  const Index settled = std::min(replica.scalars.commit_index, replica.written_index);
  const size_t first_open = SegmentWith(replica, settled);
  for (size_t i = 0; i < replica.segments.size(); ++i) {
    const PlacedSegment& placed = replica.segments[i];
    if (placed.segment->sealed()) continue;
    const bool seals = i < first_open && placed.damage.ok();
    if (!seals && std::ranges::find(written, placed.segment) == written.end()) continue;
    saves_.push_back({placed.segment, placed.segment->TakeUnsavedRows(placed.written_end),
                      seals ? placed.end : 0});
  }
}

absl::Status IndexSaves::Run(bool disk_has_space) const {
  for (const Save& save : saves_) {
    absl::Status saved = disk_has_space ? save.segment->SaveIndex(save.rows) : absl::OkStatus();
    if (!saved.ok() && ReasonOf(saved) != Reason::NO_SPACE) return saved;
    if (save.sealed_end != 0) save.segment->Seal(save.sealed_end);
  }
  return absl::OkStatus();
}

}  // namespace varve::storage
