// PacedDeletion: a file system that frees the blocks of large deleted files in small steps.
#ifndef VARVE_SERVER_PROCESS_PACED_DELETION_H_
#define VARVE_SERVER_PROCESS_PACED_DELETION_H_

#include <cstddef>
#include <cstdint>
#include <memory>

#include "common/base/limits.h"
#include "common/env/executor.h"
#include "common/env/file_system.h"

namespace varve::server {

struct DeletionPace {
  uint64_t step_bytes = 4 * limits::kMiB;
  Nanos pause = 10 * kMillisecond;  // between two steps
  Nanos delay = kSecond;            // before a file's first step, so that its readers can finish
  size_t max_waiting_files = 16;    // each holds a descriptor
};

// Freeing a whole segment at once holds up every sync on the disk, above all with the mount option
// `discard`. So RemoveFile removes the name at once, but keeps the file open, and `executor`
// truncates it step by step. All other calls go to `base`, which must be the real file system.
//
// A file is freed at once if too many wait, or if the waiting bytes would exceed a quarter of the
// free space. A file that has another name or is open elsewhere, as in a backup, is never
// truncated. ext4 and xfs log the removal before the truncation, so no crash brings back a short
// file.
std::unique_ptr<FileSystem> PacingDeletions(FileSystem& base, std::unique_ptr<Executor> executor,
                                            const Clock& clock, const DeletionPace& pace = {});

}  // namespace varve::server

#endif  // VARVE_SERVER_PROCESS_PACED_DELETION_H_
