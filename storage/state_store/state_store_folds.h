// What lies in the state store of a data directory, for tools.
#ifndef VARVE_STORAGE_STATE_STORE_STATE_STORE_FOLDS_H_
#define VARVE_STORAGE_STATE_STORE_STATE_STORE_FOLDS_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "common/base/types.h"
#include "storage/state_store/state_store.h"

namespace varve::storage {

struct InspectedFold {
  GroupId group;
  StateStore::Fold fold;
  uint64_t keys = 0;
  uint64_t bytes = 0;  // of keys and values
  uint64_t hash = 0;   // of keys and values, as StateStore::HashFold without the position
};

// Every fold of the RocksDB store at `path`, by group, after the checksums of all of its files were
// verified. Blocks and changes nothing; a broker that writes meanwhile may remove files that are
// being read. An empty directory has none. Errors as of OpenRocksDbStateStore.
absl::StatusOr<std::vector<InspectedFold>> InspectRocksDbFolds(const std::string& path);

}  // namespace varve::storage

#endif  // VARVE_STORAGE_STATE_STORE_STATE_STORE_FOLDS_H_
