// SegmentContext: what the segment files of a data directory share.
#ifndef VARVE_STORAGE_SEGMENT_SEGMENT_CONTEXT_H_
#define VARVE_STORAGE_SEGMENT_SEGMENT_CONTEXT_H_

#include <memory>

#include "common/env/file_system.h"
#include "storage/journal.h"

namespace varve::storage {

class FilePool;

struct SegmentContext {
  FileSystem& files;
  std::shared_ptr<FilePool> pool;
  DirectoryIdentity identity;
};

}  // namespace varve::storage

#endif  // VARVE_STORAGE_SEGMENT_SEGMENT_CONTEXT_H_
