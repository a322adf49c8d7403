// The error of a write that would take effect twice if a proxy repeated it.
#ifndef VARVE_SERVER_API_UNSAFE_WRITE_H_
#define VARVE_SERVER_API_UNSAFE_WRITE_H_

#include "absl/status/status.h"
#include "common/base/error_outcome.h"

namespace varve::server {

// Gives an error with an unknown outcome the code UNKNOWN, and keeps its reason and details.
// Proxies and retry policies repeat calls after UNAVAILABLE, DEADLINE_EXCEEDED, CANCELLED, INTERNAL
// and RESOURCE_EXHAUSTED, and read no details. Any other status passes.
inline absl::Status ErrorOfUnsafeWrite(const absl::Status& status) {
  if (status.ok() || OutcomeOf(status) != Outcome::UNKNOWN) return status;
  absl::Status unknown = absl::UnknownError(status.message());
  status.ForEachPayload(
      [&](absl::string_view url, const absl::Cord& payload) { unknown.SetPayload(url, payload); });
  return unknown;
}

}  // namespace varve::server

#endif  // VARVE_SERVER_API_UNSAFE_WRITE_H_
