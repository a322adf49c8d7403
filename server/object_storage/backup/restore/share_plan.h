// Which broker loads which log of a restore point.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_SHARE_PLAN_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_SHARE_PLAN_H_

#include <cstdint>
#include <map>
#include <set>
#include <string>

#include "common/env/file_system.h"
#include "server/object_storage/backup/manifest.h"

namespace varve::server {

using RestorePlan = stored::RestorePlan;

// Blocks. The result is unlimited if the file system does not say.
uint64_t FreeBytesAt(FileSystem& files, const std::string& path);

// The functions below are pure.

// The part of the free space that a restore may fill.
uint64_t UsableBytes(uint64_t free_bytes);
// NO_SPACE. `what` needs the bytes, and `who` has room for fewer.
absl::Status LackOfSpace(const std::string& what, uint64_t bytes, const std::string& who,
                         uint64_t usable);

// Fills in `plan->nodes`, the largest log first, so that the shares are even as far as their disks
// allow. A log keeps the node that it has, and the first share gets the metadata. With
// `check_space`, the result is NO_SPACE if a log fits nowhere.
absl::Status AssignLogs(const Manifest& point, const std::set<std::string>& omitted,
                        bool check_space, RestorePlan* plan);
// The node of each log that is loaded.
std::map<GroupId, NodeId> NodesOfLogs(const Manifest& point, const RestorePlan& plan);
// The topics of which no log is loaded.
std::set<std::string> TopicsLeftOut(const Manifest& point, const RestorePlan& plan);
bool HasLoadedAll(const stored::RestoreShare& share, const std::map<GroupId, NodeId>& nodes);

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_SHARE_PLAN_H_
