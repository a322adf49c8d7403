// SegmentUploader: writes closed segments of the partitions that this broker leads to the store.
#ifndef VARVE_SERVER_OBJECT_STORAGE_ARCHIVE_SEGMENT_UPLOADER_H_
#define VARVE_SERVER_OBJECT_STORAGE_ARCHIVE_SEGMENT_UPLOADER_H_

#include <map>
#include <string>
#include <vector>

#include "common/env/lifetime.h"
#include "server/object_storage/archive/archive_parts.h"
#include "server/object_storage/archive/async_store.h"
#include "server/object_storage/archive/segment_builder.h"
#include "storage/partition_log.h"

namespace varve::server {

// Serves the uploads in their order, and holds at most kPartsAtOnce parts for all of them. Confined
// to the archive's executor. The methods are those of Archive.
class SegmentUploader {
 public:
  static constexpr size_t kPartsAtOnce = 4;

  explicit SegmentUploader(const ArchiveParts& parts) : parts_(parts) {}

  void Upload(SegmentUpload upload, Reply<ArchiveRow> reply);
  void WritePage(GroupId group, const ArchiveId& id, const std::vector<ArchiveRow>& rows,
                 Reply<ArchiveRow> reply);
  // Ends the uploads that nobody wants any more. Call it regularly, because a replica that is
  // removed drops the callbacks of its reads.
  void DropAbandoned();

 private:
  struct Job {
    SegmentBuilder builder;
    Reply<ArchiveRow> reply;
    bool admitted = false;  // the store is the right one
    bool checking = false;
    bool filling = false;  // it holds an open part
    size_t puts = 0;
    int single_reads = 0;  // so many of the next reads take one entry each
  };

  // Null if the upload has ended.
  Job* Find(uint64_t number);
  void Advance();
  // Succeeds if the store is the cluster's own. `witnesses`: earlier rows of the log.
  AsyncStatus Identify(GroupId group, std::vector<ArchiveRow> witnesses);
  AsyncOr<ArchiveRow> StorePage(GroupId group, ArchiveId id, std::vector<ArchiveRow> rows);
  // Calls `next` if the store is the one that the log uses, and else ends the upload.
  void CheckStore(uint64_t number, Task next);
  void ReadOn(uint64_t number);
  void OnRead(uint64_t number, const absl::StatusOr<storage::ReadResult>& read);
  void PutPart(uint64_t number);
  void PutIndex(uint64_t number);
  AsyncStatus Put(std::string key, std::string bytes);
  void End(uint64_t number, absl::StatusOr<ArchiveRow> outcome);
  void CountParts(int change);
  [[nodiscard]] ArchivePlace PlaceOf(GroupId group) const;

  const ArchiveParts& parts_;
  const AsyncStore store_{parts_.store, parts_.home};
  std::map<uint64_t, Job> jobs_;
  uint64_t last_job_ = 0;
  int parts_held_ = 0;
  Lifetime lifetime_;
  AsyncScope scope_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_ARCHIVE_SEGMENT_UPLOADER_H_
