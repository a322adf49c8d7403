#include "common/object_store/object_state.h"

#include <utility>

#include "common/base/error.h"
#include "common/base/error_detail.h"

namespace varve {
namespace {

// The usual advice for DATA_LOSS is about a data directory.
absl::Status WithObjectKey(absl::Status status, const std::string& key) {
  if (ReasonOf(status) == Reason::DATA_LOSS)
    SetErrorDetail("advice",
                   "Put the object back into the object store, or use another restore point.",
                   &status);
  return WithFact(std::move(status), Fact::kObjectKey, key);
}

}  // namespace

ObjectState ObjectStateOf(const absl::Status& read) {
  if (read.ok()) return ObjectState::kPresent;
  if (FactOf(read, Fact::kObjectMissing)) return ObjectState::kMissing;
  if (ReasonOf(read) == Reason::DATA_LOSS) return ObjectState::kDamaged;
  const StoreFault fault = StoreFaultOf(read);
  if (fault == StoreFault::kFrozen) return ObjectState::kCold;
  const bool refused = fault == StoreFault::kAccess || fault == StoreFault::kRefused;
  return refused ? ObjectState::kRefused : ObjectState::kUnavailable;
}

bool IsUnreadable(const absl::Status& read) {
  return BarsRestore(read) && ObjectStateOf(read) != ObjectState::kRefused;
}

bool BarsRestore(const absl::Status& read) {
  return !read.ok() && ObjectStateOf(read) != ObjectState::kUnavailable;
}

std::string ObjectKeyOf(const absl::Status& read) {
  return FactOf(read, Fact::kObjectKey).value_or("");
}

absl::Status ObjectError(ObjectState state, const std::string& key, std::string_view what) {
  const std::string text = StrCat("object ", key, " ", what);
  absl::Status error = state == ObjectState::kCold ? StoreError(StoreFault::kFrozen, text)
                                                   : MakeErrorText(Reason::DATA_LOSS, text);
  if (state == ObjectState::kMissing) error = WithFact(error, Fact::kObjectMissing);
  return WithObjectKey(std::move(error), key);
}

// The text of a store's own error names the object already.
absl::Status AboutObject(const std::string& key, const absl::Status& status) {
  if (status.ok()) return status;
  if (absl::IsNotFound(status)) return ObjectError(ObjectState::kMissing, key, "is missing");
  const bool named = StoreFaultOf(status) != StoreFault::kNone;
  return WithObjectKey(named ? status : AddContext(status, StrCat("object ", key)), key);
}

absl::StatusOr<SharedBytes> WholeRangeOf(const std::string& key, size_t length,
                                         absl::StatusOr<ObjectPart> part) {
  if (!part.ok()) return AboutObject(key, part.status());
  if (part->bytes.size() != length) return ObjectError(ObjectState::kDamaged, key, "is cut off");
  return std::move(part->bytes);
}

}  // namespace varve
