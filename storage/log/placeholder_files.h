// The files that go with a placeholder: a copy of the damaged segment, and a note of its index.
#ifndef VARVE_STORAGE_LOG_PLACEHOLDER_FILES_H_
#define VARVE_STORAGE_LOG_PLACEHOLDER_FILES_H_

#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "common/base/types.h"
#include "common/env/clock.h"
#include "common/env/executor.h"
#include "storage/segment/segment_context.h"

namespace varve::storage {

struct ReplicaFiles;

// Thread-safe; every call blocks on the disk. The files are described in
// docs/internals/formats.md, "Lost batches".
class PlaceholderFiles {
 public:
  // Copies are deleted on `executor`. The references must outlive the data directory.
  PlaceholderFiles(SegmentContext context, std::string root, Executor& executor,
                   const Clock& clock);

  // Durably copies the damaged segments that hold these entries to the quarantine, and notes the
  // last index. Placeholders must not replace the entries unless this succeeds.
  absl::Status Prepare(ReplicaFiles& replica, const std::vector<Index>& indices) const;
  // The highest noted index of the group. Notes below `start` are deleted.
  [[nodiscard]] std::optional<Index> FindLast(GroupId group, Index start) const;
  // Schedules the deletion of the copies that a former process has left.
  void ExpireOldCopies() const;
  // Whether this name in the quarantine directory is such a copy.
  static bool IsCopy(const std::string& name) { return name.ends_with(".log"); }

 private:
  absl::Status Copy(const std::string& from, const std::string& name) const;
  void Expire(const std::string& name) const;

  const SegmentContext context_;
  const std::string root_;
  Executor& executor_;
  const Clock& clock_;
};

}  // namespace varve::storage

#endif  // VARVE_STORAGE_LOG_PLACEHOLDER_FILES_H_
