// ScanObjects: looks up many objects with few listings.
#ifndef VARVE_SERVER_OBJECT_STORAGE_ARCHIVE_OBJECT_SCAN_H_
#define VARVE_SERVER_OBJECT_STORAGE_ARCHIVE_OBJECT_SCAN_H_

#include <functional>
#include <string>
#include <vector>

#include "common/env/lifetime.h"
#include "common/object_store/object_store.h"
#include "server/api/broker_service.h"

namespace varve::server {

struct ObjectScan {
  std::string root;
  std::vector<std::string> prefixes;  // at least one; they ascend, and begin with the root
  std::function<void(const ObjectInfo& object)> visit;
  std::string before = {};  // if set, the scan ends at this key
};

// Visits the objects whose keys begin with one of the prefixes, and skips the stretches between
// them. It answers with the number of its requests, which is at most that of a listing of the root.
// The callbacks run on `home` while `owner` lasts, and never within the call.
void ScanObjects(ObjectStore& store, Executor& home, const Lifetime& owner, ObjectScan scan,
                 Reply<int> reply);

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_ARCHIVE_OBJECT_SCAN_H_
