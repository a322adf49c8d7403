// An object store in a bucket of S3, or of a server that is compatible with it.
#ifndef VARVE_SERVER_OBJECT_STORAGE_S3_S3_STORE_H_
#define VARVE_SERVER_OBJECT_STORAGE_S3_S3_STORE_H_

#include <memory>

#include "common/object_store/pooled_store.h"
#include "server/object_storage/s3/s3_client.h"

namespace varve::server {

std::unique_ptr<BlockingStore> S3Store(std::unique_ptr<S3Client> client);

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_S3_S3_STORE_H_
