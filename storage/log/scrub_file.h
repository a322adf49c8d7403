// The file in which the scrubber keeps its progress and findings across restarts.
// See docs/internals/formats.md, "Scrub place".
#ifndef VARVE_STORAGE_LOG_SCRUB_FILE_H_
#define VARVE_STORAGE_LOG_SCRUB_FILE_H_

#include <optional>
#include <set>
#include <string>

#include "common/env/clock.h"
#include "common/env/file_system.h"
#include "storage/replica_state.h"

namespace varve::storage {

struct ScrubFile {
  GroupId group;
  Index index;  // the first index of the last segment that was read
  Nanos elapsed = 0;
  std::set<FileNumber> damaged;  // Only the first 4,096 are stored.
};

// Returns nothing if the file is missing, unreadable or damaged.
std::optional<ScrubFile> ReadScrubFile(FileSystem& files, const std::string& path);
// Overwrites the file without a sync.
absl::Status WriteScrubFile(FileSystem& files, const std::string& path, const ScrubFile& contents);

}  // namespace varve::storage

#endif  // VARVE_STORAGE_LOG_SCRUB_FILE_H_
