// What the classes of the archive share.
#ifndef VARVE_SERVER_OBJECT_STORAGE_ARCHIVE_ARCHIVE_PARTS_H_
#define VARVE_SERVER_OBJECT_STORAGE_ARCHIVE_ARCHIVE_PARTS_H_

#include <atomic>
#include <functional>

#include "common/env/clock.h"
#include "common/env/executor.h"
#include "common/env/metric_cells.h"
#include "common/object_store/object_store.h"

namespace varve::server {

class Catalogue;
class PartitionHost;

// Written on the archive's executor, and read at scrapes.
struct ArchiveMetrics {
  Counter uploaded_bytes;
  Counter uploads_failed;
  Counter read_bytes;  // given to readers
  Counter downloaded_bytes;
  Counter reads_failed;
  std::atomic<size_t> cached_bytes{0};
  std::atomic<size_t> buffered_bytes{0};  // of parts
};

// All references outlive the archive.
struct ArchiveParts {
  ObjectStore& store;
  Executor& home;
  const Clock& clock;
  PartitionHost& host;
  const Catalogue& catalogue;
  ArchiveMetrics& metrics;
  size_t cache_bytes = 0;
  size_t part_bytes = 0;
  std::function<void(GroupId group, const absl::Status& why)> report = {};  // may be empty
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_ARCHIVE_ARCHIVE_PARTS_H_
