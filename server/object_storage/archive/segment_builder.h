// SegmentBuilder: turns the entries of a local segment into parts and an index.
#ifndef VARVE_SERVER_OBJECT_STORAGE_ARCHIVE_SEGMENT_BUILDER_H_
#define VARVE_SERVER_OBJECT_STORAGE_ARCHIVE_SEGMENT_BUILDER_H_

#include <algorithm>
#include <string>
#include <utility>

#include "common/record/record_batch.h"
#include "server/object_storage/archive/archive_objects.h"
#include "server/partition/log/archive.h"

namespace varve::server {

// Plain bookkeeping; not thread-safe.
class SegmentBuilder {
 public:
  SegmentBuilder(SegmentUpload upload, size_t part_bytes)
      : upload_(std::move(upload)), part_bytes_(part_bytes), next_(upload_.from) {}

  // Takes entries of the log in their order. It leaves out those without records of the segment.
  absl::Status Add(const Entry& entry);
  // The bytes that were added since the last call.
  std::string TakePart();

  [[nodiscard]] const SegmentUpload& upload() const { return upload_; }
  [[nodiscard]] Offset next() const { return next_; }
  [[nodiscard]] bool complete() const { return next_ >= upload_.end; }
  // What the open part can take before it has its target size.
  [[nodiscard]] size_t room() const { return part_bytes_ - std::min(part_bytes_, open_.size()); }
  [[nodiscard]] uint32_t part() const { return part_; }
  [[nodiscard]] const SegmentIndex& index() const { return index_; }

 private:
  void NoteOutcome(const EntryHeader& header, const RecordBatchView& batch);

  const SegmentUpload upload_;
  const size_t part_bytes_;
  Offset next_;
  uint32_t part_ = 0;
  std::string open_;
  SegmentIndex index_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_ARCHIVE_SEGMENT_BUILDER_H_
