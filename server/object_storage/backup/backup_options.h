// What a broker is told about the backup and the other uses of the object store.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_BACKUP_OPTIONS_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_BACKUP_OPTIONS_H_

#include <cstddef>
#include <functional>
#include <string>

#include "absl/status/statusor.h"
#include "common/base/types.h"
#include "common/env/clock.h"

namespace varve {
class ObjectStore;
}  // namespace varve

namespace varve::server {

struct BackupOptions {
  // Null: there is no backup. It must outlive the broker, and not the broker's executors.
  ObjectStore* store = nullptr;
  size_t pack_bytes = size_t{8} << 20;
  // Of tiered topics: the parts of segments, and the cache of remote reads.
  size_t part_bytes = size_t{8} << 20;
  size_t cache_bytes = size_t{64} << 20;
  // After this time a round stops uploading, and the next one continues from a newer cut.
  Nanos upload_time = 30 * kSecond;
  // For the log: the backup fails for another cause than before, or works again (empty).
  std::function<void(const std::string& failure)> report = {};
  // For the log, at a limited rate: a read or an upload of archived segments has failed.
  std::function<void(GroupId group, const absl::Status& why)> report_archive = {};
  // Opens another store for reading, which then lives as long as `store`. Thread-safe; may be
  // empty.
  std::function<absl::StatusOr<ObjectStore*>(const std::string& url)> open_source = {};

  static constexpr Nanos kLeastLate = 300 * kSecond;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_BACKUP_OPTIONS_H_
