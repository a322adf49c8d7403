// A StateStore that replaces itself with an empty one when it turns out to be damaged.
#ifndef VARVE_STORAGE_STATE_STORE_REPLACING_STORE_H_
#define VARVE_STORAGE_STATE_STORE_REPLACING_STORE_H_

#include <memory>

#include "absl/functional/any_invocable.h"
#include "storage/state_store/state_store.h"

namespace varve::storage {

// Deletes the damaged store, which is closed by then, and opens an empty one.
using StoreReplacer =
    absl::AnyInvocable<absl::StatusOr<std::unique_ptr<StateStore>>(const absl::Status& damage)>;

// After a call has returned DATA_LOSS, so does every call with a generation from before. Each state
// machine then loads its state again, finds none, and rebuilds it from its log. The first FindFold
// or BeginFold runs `replace`, and the next one does so again if that fails. The visitor of a scan
// must not call the store.
std::unique_ptr<StateStore> ReplaceWhenDamaged(std::unique_ptr<StateStore> store,
                                               StoreReplacer replace);

}  // namespace varve::storage

#endif  // VARVE_STORAGE_STATE_STORE_REPLACING_STORE_H_
