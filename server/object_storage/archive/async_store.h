// AsyncStore: the calls of an ObjectStore, for coroutines.
#ifndef VARVE_SERVER_OBJECT_STORAGE_ARCHIVE_ASYNC_STORE_H_
#define VARVE_SERVER_OBJECT_STORAGE_ARCHIVE_ASYNC_STORE_H_

#include <cstddef>
#include <cstdint>
#include <string>

#include "common/env/await.h"
#include "common/object_store/object_store.h"

namespace varve::server {

// A handle that is passed by value, and confined to `home`. A call may outlive the handle, but not
// the store. It has no timeout, because the store limits its own retries.
class AsyncStore {
 public:
  AsyncStore(ObjectStore& store, Executor& home) : store_(store), home_(home) {}

  AsyncStatus Put(std::string key, SharedBytes bytes) const;
  AsyncOr<ObjectPart> Get(std::string key, uint64_t position, size_t length) const;
  AsyncOr<ObjectPage> List(ObjectQuery query) const;
  AsyncStatus Delete(std::string key) const;

  [[nodiscard]] ObjectStore& objects() const { return store_; }
  [[nodiscard]] Executor& home() const { return home_; }

 private:
  ObjectStore& store_;
  Executor& home_;
};

// Reads the identity object. The result is OK, ForeignStore or the error of the store.
AsyncStatus CheckOwnStore(AsyncStore store, std::string identity_key);

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_ARCHIVE_ASYNC_STORE_H_
