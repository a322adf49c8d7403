// IndexSaves: what one sync pass does with the indexes of a replica.
#ifndef VARVE_STORAGE_SEGMENT_INDEX_SAVES_H_
#define VARVE_STORAGE_SEGMENT_INDEX_SAVES_H_

#include <memory>
#include <vector>

#include "absl/status/status.h"
#include "storage/segment/replica_files.h"

namespace varve::storage {

// Saves the new rows, and seals the segments that can no longer change.
class IndexSaves {
 public:
  // The replica's mutex is held. `written` are the segments that the pass syncs.
  void Collect(const ReplicaFiles& replica, const std::vector<std::shared_ptr<Segment>>& written);
  // Blocks. Rows that find no disk space are left to a later pass, or to the first reader.
  absl::Status Run(bool disk_has_space) const;

 private:
  struct Save {
    std::shared_ptr<Segment> segment;
    UnsavedRows rows;
    uint64_t sealed_end = 0;  // 0: the segment may still change
  };
  std::vector<Save> saves_;
};

}  // namespace varve::storage

#endif  // VARVE_STORAGE_SEGMENT_INDEX_SAVES_H_
