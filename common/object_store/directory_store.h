// An object store in a directory, which all brokers share.
#ifndef VARVE_COMMON_OBJECT_STORE_DIRECTORY_STORE_H_
#define VARVE_COMMON_OBJECT_STORE_DIRECTORY_STORE_H_

#include <cstdint>
#include <memory>
#include <string>

#include "common/env/clock.h"
#include "common/env/file_system.h"
#include "common/object_store/pooled_store.h"

namespace varve {

// An object is the file `root`/KEY. It is written and synced in `root`/.incoming and then renamed.
// The store never creates `root`, so that a missing mount gives StoreFault::kBucket. `writer_id`
// is random, and keeps the unfinished files of different processes apart. Listings have no times.
std::unique_ptr<BlockingStore> DirectoryStore(FileSystem& files, const Clock& clock,
                                              std::string root, uint64_t writer_id);

}  // namespace varve

#endif  // VARVE_COMMON_OBJECT_STORE_DIRECTORY_STORE_H_
