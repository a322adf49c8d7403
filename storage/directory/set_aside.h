// What a start does with a data directory that damage keeps from opening, once other brokers are
// known to hold everything in it (docs/internals/recovery.md, "Quarantining a directory").
//
// All calls block, and are for the one thread of a start. Errors are those of FileSystem unless
// others are named.
#ifndef VARVE_STORAGE_DIRECTORY_SET_ASIDE_H_
#define VARVE_STORAGE_DIRECTORY_SET_ASIDE_H_

#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "common/env/file_system.h"
#include "storage/journal.h"
#include "storage/quarantine.h"
#include "storage/recovery_table.h"

namespace varve::storage {

// Whether DataDirectory::Open ended with `opened` because stored bytes are lost or do not verify.
// `trace` is of that call.
[[nodiscard]] bool IsDamage(const absl::Status& opened, const RecoveryTrace& trace);

// Whose the directory is: by its identity or, where that is lost, by the first journal file or
// segment whose header verifies. DATA_LOSS when none does.
absl::StatusOr<DirectoryIdentity> FindOwner(FileSystem& files, const std::string& path);

// ALREADY_EXISTS when the content of another time is there, so that there is one at most. NO_SPACE
// when the disk does not hold as much again.
absl::Status CheckRoomAside(FileSystem& files, const std::string& path);

// Moves the content aside and makes that durable; returns where it is. What a crash leaves does not
// open, and the next call moves the rest. What cannot be moved, such as a mount point, leaves all
// where it was. DIRECTORY_IN_USE; as CheckRoomAside.
absl::StatusOr<std::string> SetAside(FileSystem& files, const std::string& path);

}  // namespace varve::storage

#endif  // VARVE_STORAGE_DIRECTORY_SET_ASIDE_H_
