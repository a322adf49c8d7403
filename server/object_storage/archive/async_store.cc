#include "server/object_storage/archive/async_store.h"

#include <utility>

#include "server/object_storage/archive/archive_objects.h"

namespace varve::server {

AsyncStatus AsyncStore::Put(std::string key, SharedBytes bytes) const {
  const Future<absl::Status> stored(home_);
  store_.Put(std::move(key), BytesSource(std::move(bytes)), home_, stored.InlineSetter());
  co_return co_await stored;
}

AsyncOr<ObjectPart> AsyncStore::Get(std::string key, uint64_t position, size_t length) const {
  const Future<absl::StatusOr<ObjectPart>> part(home_);
  store_.Get(std::move(key), {position, length}, home_, part.InlineSetter());
  co_return co_await part;
}

AsyncOr<ObjectPage> AsyncStore::List(ObjectQuery query) const {
  const Future<absl::StatusOr<ObjectPage>> page(home_);
  store_.List(std::move(query), home_, page.InlineSetter());
  co_return co_await page;
}

AsyncStatus AsyncStore::Delete(std::string key) const {
  const Future<absl::Status> deleted(home_);
  store_.Delete(std::move(key), home_, deleted.InlineSetter());
  co_return co_await deleted;
}

AsyncStatus CheckOwnStore(AsyncStore store, std::string identity_key) {
  const absl::StatusOr<ObjectPart> part = co_await store.Get(std::move(identity_key), 0, 1);
  co_return absl::IsNotFound(part.status()) ? ForeignStore(store.objects()) : part.status();
}

}  // namespace varve::server
