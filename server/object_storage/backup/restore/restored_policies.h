// What a restore changes in the policies when it has lost the end of @routes.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_RESTORED_POLICIES_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_RESTORED_POLICIES_H_

#include <string_view>

#include "server/object_storage/backup/image_reader.h"
#include "server/object_storage/backup/restore/log_tail.h"
#include "server/object_storage/backup/restore/lost_records.h"

namespace varve::server {

// Whether SuspendPolicyLimits may need this key of @routes.
bool MayBePolicyKey(std::string_view key);

// The partitions of @queues have a copy of the policies that may be newer, and would ignore changes
// until the version had caught up. They now keep their copy until the next change, which replaces
// it. The policies that it brings may be outdated, so they lose the limits that drop messages.
absl::Status SuspendPolicyLimits(const KeyedValues& routes, const LossReport& report,
                                 LogTail* tail);

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_RESTORED_POLICIES_H_
