// The controller's answers about restore points. All functions are pure.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_AUDIT_POINT_REPORTS_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_AUDIT_POINT_REPORTS_H_

#include <string>
#include <vector>

#include "server/object_storage/backup/audit/store_inventory.h"

namespace varve::server {

// `losses`: a line for each range of records that the point lacks though its logs are up to date.
stored::BackupAnswer SummaryOf(const Manifest& point, const std::vector<std::string>& losses);
// The same for the point that the inventory has just been given.
stored::BackupAnswer SummaryOfNewPoint(const Manifest& point, const StoreInventory& inventory);

struct ListingOptions {
  size_t most = 0;
  bool current = false;  // the inventory has been compared with the store since the request
  RoundId newest;        // the newest point at the time of the request
};
stored::BackupAnswer ListingOf(const StoreInventory& inventory, const ListingOptions& options);

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_AUDIT_POINT_REPORTS_H_
