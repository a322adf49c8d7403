// The files of RocksDB during a shortage of descriptors or kernel memory.
#ifndef VARVE_STORAGE_STATE_STORE_STATE_STORE_ROCKSDB_ENV_H_
#define VARVE_STORAGE_STATE_STORE_STATE_STORE_ROCKSDB_ENV_H_

#include <rocksdb/env.h>

#include <memory>

#include "common/env/shortage.h"

namespace varve::storage {

// Whether RocksDB reports one of the errors of IsShortageErrno.
bool IsRocksDbShortage(const rocksdb::Status& status);

// RocksDB stops taking writes for good when a flush or compaction cannot open or write a file. With
// this environment it waits to open a file, and resumes by itself after a write that found no
// memory. `waiter` must outlive the result, and the result the database.
std::unique_ptr<rocksdb::Env> NewWaitingRocksDbEnv(ShortageWaiter& waiter);

}  // namespace varve::storage

#endif  // VARVE_STORAGE_STATE_STORE_STATE_STORE_ROCKSDB_ENV_H_
