// ObjectScan: looks up many objects with few listings.
#ifndef VARVE_SERVER_OBJECT_STORAGE_ARCHIVE_OBJECT_SCAN_H_
#define VARVE_SERVER_OBJECT_STORAGE_ARCHIVE_OBJECT_SCAN_H_

#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "common/object_store/object_store.h"
#include "server/partition/lifetime.h"

namespace varve::server {

// Lists the keys below `root`, and skips the stretches that hold nothing wanted. It makes no more
// requests than a listing of all of `root` would. Confined to `home`. Destroying it abandons the
// work.
class ObjectScan {
 public:
  using Visit = std::function<void(const ObjectInfo& object)>;

  ObjectScan(ObjectStore& store, Executor& home, std::string root)
      : store_(store), home_(home), root_(std::move(root)) {}

  // Visits the objects whose keys begin with one of the prefixes, which must ascend and begin with
  // the root. `done` never runs within the call, and may destroy the scan.
  void Run(std::vector<std::string> prefixes, Visit visit, ObjectStore::Done done);
  [[nodiscard]] int requests() const { return requests_; }

 private:
  void ListAfter(const std::string& key);
  void OnPage(const absl::StatusOr<ObjectPage>& page);

  ObjectStore& store_;
  Executor& home_;
  const std::string root_;
  std::vector<std::string> prefixes_;
  size_t next_ = 0;  // the first prefix that may have further objects
  Visit visit_;
  ObjectStore::Done done_;
  int requests_ = 0;
  Lifetime lifetime_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_ARCHIVE_OBJECT_SCAN_H_
