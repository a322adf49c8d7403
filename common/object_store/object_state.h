// The one rule for what a read says about an object. An error carries the object's key and state as
// payloads, which AddContext keeps and which no client receives.
#ifndef VARVE_COMMON_OBJECT_STORE_OBJECT_STATE_H_
#define VARVE_COMMON_OBJECT_STORE_OBJECT_STATE_H_

#include <cstdint>
#include <string>
#include <string_view>

#include "common/object_store/object_store.h"

namespace varve {

enum class ObjectState : uint8_t {
  kPresent,
  kMissing,      // the store does not have it, or lists it too short
  kDamaged,      // its bytes are wrong
  kCold,         // it is in an archive storage class, and has not been restored from there
  kRefused,      // the store answers, but does not let this broker read it
  kUnavailable,  // the store has failed, which says nothing about the object
};

ObjectState ObjectStateOf(const absl::Status& read);
// Whether the object is missing, damaged or cold.
bool IsUnreadable(const absl::Status& read);
// The same, or refused. The read would fail again until the operator acts.
bool BarsRestore(const absl::Status& read);
// The key of the object that the error is about; empty if there is none.
std::string ObjectKeyOf(const absl::Status& read);

// "object KEY WHAT". A missing or damaged object gives DATA_LOSS, and a cold one a store error.
absl::Status ObjectError(ObjectState state, const std::string& key, std::string_view what);
// Attributes the error of a Get or of a decoder to the object. OK stays OK.
absl::Status AboutObject(const std::string& key, const absl::Status& status);
// The bytes of a Get that must yield `length` of them.
absl::StatusOr<SharedBytes> WholeRangeOf(const std::string& key, size_t length,
                                         absl::StatusOr<ObjectPart> part);

}  // namespace varve

#endif  // VARVE_COMMON_OBJECT_STORE_OBJECT_STATE_H_
