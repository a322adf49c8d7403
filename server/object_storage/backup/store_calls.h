// StoreCalls: operations on an object store that take several calls.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_STORE_CALLS_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_STORE_CALLS_H_

#include <memory>
#include <string>
#include <vector>

#include "common/object_store/object_state.h"
#include "server/api/broker_service.h"
#include "server/object_storage/backup/backup_parts.h"
#include "server/object_storage/backup/manifest.h"

namespace varve::server {

// Confined to `home`, where the callbacks run, never from within a call. Destroying it abandons
// the operations under way.
class StoreCalls {
 public:
  StoreCalls(ObjectStore& store, Executor& home) : store_(store), home_(home) {}

  // The keys with this prefix, in order. With `before`, only those that sort before it.
  void ListKeys(const std::string& prefix, std::string before,
                Reply<std::vector<std::string>> reply);
  // The oldest first.
  void ListPoints(const DirectoryId& generation, Reply<std::vector<PointName>> reply);
  void ListGenerations(Reply<std::vector<DirectoryId>> reply);
  // DATA_LOSS if the object is missing or damaged.
  void ReadManifest(const PointName& point, Reply<Manifest> reply);
  void ReadSlice(const DirectoryId& generation, const stored::PackSlice& slice,
                 Reply<SharedBytes> reply);
  // The first `bytes` of the object.
  void ReadPrefix(std::string key, uint64_t bytes, Reply<SharedBytes> reply);
  // Stops at the first error.
  void DeleteKeys(std::vector<std::string> keys, ObjectStore::Done done);
  // Deletes the objects of each query in turn, a page at a time.
  void DeleteFolders(std::vector<ObjectQuery> folders, ObjectStore::Done done);

 private:
  struct Reading;
  struct Deletion;
  void ListGenerationsFrom(std::string after, std::vector<DirectoryId> found,
                           Reply<std::vector<DirectoryId>> reply);
  void ReadOn(std::unique_ptr<Reading> reading);
  void DeleteOn(const std::shared_ptr<Deletion>& deletion);

  ObjectStore& store_;
  Executor& home_;
  Lifetime lifetime_;
};

// Gives an error its next step, in place of the general advice for its reason.
absl::Status WithAdvice(absl::Status why, std::string_view advice);
inline constexpr std::string_view kSeeBackupList = "See 'varve backup list'.";
inline constexpr std::string_view kPutObjectBack =
    "Put the object back into the object store, or use another restore point.";

// The newest of the points, which are in order, at or before `time`; for time 0 the newest of all.
// INVALID_REQUEST says which points there are.
absl::StatusOr<PointName> FindPoint(const std::vector<PointName>& points, WallTime time);

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_STORE_CALLS_H_
