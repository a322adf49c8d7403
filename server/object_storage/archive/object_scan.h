// ScanObjects: looks up many objects with few listings.
#ifndef VARVE_SERVER_OBJECT_STORAGE_ARCHIVE_OBJECT_SCAN_H_
#define VARVE_SERVER_OBJECT_STORAGE_ARCHIVE_OBJECT_SCAN_H_

#include <functional>
#include <string>
#include <vector>

#include "server/object_storage/archive/async_store.h"

namespace varve::server {

struct ObjectScan {
  std::string root;
  std::vector<std::string> prefixes;  // at least one; they ascend, and begin with the root
  std::function<void(const ObjectInfo& object)> visit;
  std::string before = {};  // if set, the scan ends at this key
};

// Visits the objects whose keys begin with one of the prefixes, and skips the stretches between
// them. It returns the number of its requests, which is at most that of a listing of the root.
AsyncOr<int> ScanObjects(AsyncStore store, ObjectScan scan);

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_ARCHIVE_OBJECT_SCAN_H_
