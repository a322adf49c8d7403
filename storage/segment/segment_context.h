// SegmentContext: what the segment files of a data directory share.
#ifndef VARVE_STORAGE_SEGMENT_SEGMENT_CONTEXT_H_
#define VARVE_STORAGE_SEGMENT_SEGMENT_CONTEXT_H_

#include <memory>

#include "common/env/file_system.h"
#include "storage/journal.h"

namespace varve::storage {

class FilePool;
class IndexCache;

struct SegmentContext {
  FileSystem& files;
  std::shared_ptr<FilePool> pool;
  DirectoryIdentity identity;
  std::shared_ptr<IndexCache> indexes = nullptr;  // null: a sealed index is read for each use
};

}  // namespace varve::storage

#endif  // VARVE_STORAGE_SEGMENT_SEGMENT_CONTEXT_H_
