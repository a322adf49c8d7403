// What a restore tells the operator about its offset gap.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_GAP_NOTICE_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_GAP_NOTICE_H_

#include <map>
#include <string>

#include "common/base/types.h"

namespace varve::server {

// `starts` has the first unused offset of each partition for which it is known.
std::string GapNotice(const std::string& topic, int64_t gap,
                      const std::map<PartitionId, Offset>& starts);

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_GAP_NOTICE_H_
