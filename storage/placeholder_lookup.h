// PlaceholderLookup: finds the lost batches of a log without reading the log.
#ifndef VARVE_STORAGE_PLACEHOLDER_LOOKUP_H_
#define VARVE_STORAGE_PLACEHOLDER_LOOKUP_H_

#include "absl/functional/any_invocable.h"
#include "common/base/types.h"

namespace varve::storage {

// A PartitionLog that is stored in files implements this too, with the same rules for callbacks.
class PlaceholderLookup {
 public:
  virtual ~PlaceholderLookup() = default;
  // Calls `found` with the index of the last placeholder, if there is one. The index is a hint,
  // which the caller must check by reading the entry.
  virtual void FindLastPlaceholder(absl::AnyInvocable<void(Index)> found) = 0;
};

}  // namespace varve::storage

#endif  // VARVE_STORAGE_PLACEHOLDER_LOOKUP_H_
