// The offset gap of topics that a mirror has created. A mirrored log must keep the offsets of its
// source, so its gap waits in the metadata until a client writes.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_RESTORED_MIRRORS_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_RESTORED_MIRRORS_H_

#include <cstdint>

#include "server/cluster/topic_entry.h"
#include "server/object_storage/backup/manifest.h"

namespace varve::server {

// Adds to a restore's `gap` that of earlier restores, unless every log of the topic in the point
// has it already. Lost records may lie behind both. A `gap` of 0 stays 0.
int64_t WithPendingGap(int64_t gap, const TopicEntry& topic, const Manifest& point);

// Updates the topic's metadata for a cluster restore with this `gap`. A mirrored topic remembers
// the gap. A promoted one forgets what was pending, because the restore writes that to its logs.
void RecordPendingGap(int64_t gap, const Manifest& point, TopicEntry* topic);

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_RESTORED_MIRRORS_H_
