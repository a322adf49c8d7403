// Makes an ObjectStore out of calls that block.
#ifndef VARVE_COMMON_OBJECT_STORE_POOLED_STORE_H_
#define VARVE_COMMON_OBJECT_STORE_POOLED_STORE_H_

#include <memory>
#include <string>
#include <vector>

#include "common/object_store/object_store.h"

namespace varve {

// The calls of ObjectStore, with arguments that are already checked. Thread-safe.
class BlockingStore {
 public:
  virtual ~BlockingStore() = default;
  virtual absl::Status Put(const std::string& key, ObjectSource& source) = 0;
  virtual absl::StatusOr<ObjectPart> Get(const std::string& key, ObjectRange range) = 0;
  virtual absl::StatusOr<ObjectPage> List(const ObjectQuery& query) = 0;
  virtual absl::Status Delete(const std::string& key) = 0;
  // Makes the calls under way, and all later ones, fail soon.
  virtual void Cancel() = 0;
  [[nodiscard]] virtual std::string url() const = 0;
};

// Each executor runs one call at a time, and neither list may be empty. Put and Delete have their
// own executors, so that a read never waits for a large upload.
struct StoreExecutors {
  std::vector<std::unique_ptr<Executor>> readers;
  std::vector<std::unique_ptr<Executor>> writers;
};

std::unique_ptr<ObjectStore> PooledObjectStore(std::unique_ptr<BlockingStore> store,
                                               StoreExecutors executors);

}  // namespace varve

#endif  // VARVE_COMMON_OBJECT_STORE_POOLED_STORE_H_
