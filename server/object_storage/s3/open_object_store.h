// Opens the object store that the settings name.
#ifndef VARVE_SERVER_OBJECT_STORAGE_S3_OPEN_OBJECT_STORE_H_
#define VARVE_SERVER_OBJECT_STORAGE_S3_OPEN_OBJECT_STORE_H_

#include <memory>

#include "common/object_store/object_store.h"
#include "server/config/config.h"
#include "server/object_storage/s3/s3_options.h"

namespace varve::server {

// The settings object_store.*, with this process's variables AWS_* and HOME.
ObjectStoreSettings ObjectStoreSettingsOf(const Config& config);

// The store owns its threads. This call contacts no server and does not look at the store's
// directory, so a store that is down cannot keep a broker from starting. CONFIG_FILE_INVALID names
// the setting that is wrong.
absl::StatusOr<std::unique_ptr<ObjectStore>> OpenObjectStore(const ObjectStoreSettings& settings);

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_S3_OPEN_OBJECT_STORE_H_
