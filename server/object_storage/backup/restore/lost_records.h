// What stands for the records that a restore could not read, and how it reports them.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_LOST_RECORDS_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_LOST_RECORDS_H_

#include <functional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "common/log/entry.h"

namespace varve::server {

// Gets one line for each loss that a restore accepts. An empty function accepts none.
using LossReport = std::function<void(const std::string& loss)>;

// Puts the name of a partition before each line. The result is empty if `report` is.
LossReport AboutPartition(const LossReport& report, const std::string& name);

// The line for the offsets [from, to).
std::string LostOffsets(Offset from, Offset to, const absl::Status& why);

// Returns entries without records that cover the offsets and indexes of `range`, as compaction
// leaves them. Each 2^31 offsets need an entry; the last index is exceeded if there are too few.
std::vector<Entry> FillerEntries(EntryHeader range);

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_LOST_RECORDS_H_
