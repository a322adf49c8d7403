// FileWork: the changes to a replica's files that follow from one journal frame.
#ifndef VARVE_STORAGE_SEGMENT_FILE_WORK_H_
#define VARVE_STORAGE_SEGMENT_FILE_WORK_H_

#include <memory>
#include <vector>

#include "storage/segment/replica_files.h"

namespace varve::storage {

// What one frame asks of the files of its replica, in this order.
struct FileWork {
  std::shared_ptr<ReplicaFiles> replica;
  FrameSequence frame;
  uint64_t truncations = 0;  // of the replica when the work was made, its own included
  bool create_directory = false;
  std::vector<std::shared_ptr<Segment>> remove;  // newest first
  std::vector<std::shared_ptr<Segment>> retire;  // trimmed: removed by the next pass
  std::shared_ptr<Segment> truncate;             // null: none
  uint64_t truncate_to = 0;
  struct Append {
    std::shared_ptr<Segment> segment;
    bool create = false;
    uint64_t position = 0;
    std::vector<Entry> entries;
  };
  std::vector<Append> appends;
  // Where the log's files end after this frame.
  SyncPoint end;
  Index reference_limit;    // as of this frame
  bool large = false;       // worth a reference, whether or not it got one
  size_t dirty_bytes = 0;   // given back when done
  uint64_t disk_bytes = 0;  // likewise, to the reserve

  // Whether it has entries, all for the end of a segment that exists.
  [[nodiscard]] bool ExtendsOneSegment() const {
    return appends.size() == 1 && !appends.front().create && truncate == nullptr;
  }
};
// Most that the work can take of the disk, in whole blocks.
uint64_t DiskBytesOf(const FileWork& work);

}  // namespace varve::storage

#endif  // VARVE_STORAGE_SEGMENT_FILE_WORK_H_
