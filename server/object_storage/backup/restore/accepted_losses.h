// AcceptedLosses: keeps the losses of a cluster restore in DIR/losses, so that they outlast a
// crash.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_ACCEPTED_LOSSES_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_ACCEPTED_LOSSES_H_

#include <map>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "common/base/types.h"
#include "common/env/file_system.h"

namespace varve::server {

// Not thread-safe, and it blocks. Each log that lacks something has a text file.
class AcceptedLosses {
 public:
  // The names of the files end with `suffix`.
  AcceptedLosses(FileSystem& files, const std::string& directory, std::string_view suffix)
      : files_(files),
        directory_(directory),
        suffix_(suffix),
        path_(JoinPath(directory, "losses")) {}

  void Note(GroupId group, std::string loss);
  // Replaces what an earlier run has saved of the log. It must precede the log's installation.
  absl::Status Save(GroupId group);
  // The saved losses of these logs, in that order.
  [[nodiscard]] absl::StatusOr<std::vector<std::string>> Read(
      const std::vector<GroupId>& groups) const;

 private:
  [[nodiscard]] std::string PathOf(GroupId group) const;

  FileSystem& files_;
  const std::string directory_;
  const std::string suffix_;
  const std::string path_;
  std::map<GroupId, std::string> unsaved_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_ACCEPTED_LOSSES_H_
