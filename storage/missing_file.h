// Tells a segment file that is absent from one that is damaged. An absent file may come back whole.
#ifndef VARVE_STORAGE_MISSING_FILE_H_
#define VARVE_STORAGE_MISSING_FILE_H_

#include "absl/status/status.h"
#include "absl/strings/cord.h"

namespace varve::storage {

inline constexpr char kMissingFilePayload[] = "varve.storage/missing-file";

inline void MarkFileMissing(absl::Status* why) {
  why->SetPayload(kMissingFilePayload, absl::Cord("true"));
}

// Recovery marks the files that it misses. One that goes later is simply not found.
inline bool IsFileMissing(const absl::Status& why) {
  return absl::IsNotFound(why) || why.GetPayload(kMissingFilePayload).has_value();
}

}  // namespace varve::storage

#endif  // VARVE_STORAGE_MISSING_FILE_H_
