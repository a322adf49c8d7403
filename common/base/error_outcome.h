// The outcome of a request that was sent more than once.
#ifndef VARVE_COMMON_BASE_ERROR_OUTCOME_H_
#define VARVE_COMMON_BASE_ERROR_OUTCOME_H_

#include <string_view>

#include "absl/status/status.h"
#include "common/base/error.h"
#include "common/base/error_detail.h"

namespace varve {

// The outcome of the error's reason, unless the error itself says that it is unknown.
inline Outcome OutcomeOf(const absl::Status& error) {
  if (ErrorDetail("outcome", error) == "UNKNOWN") return Outcome::UNKNOWN;
  return InfoOf(ReasonOf(error)).outcome;
}

// For a decoder that has read the `outcome` of an error.
inline void KeepUnknownOutcome(std::string_view outcome, absl::Status* error) {
  if (outcome == "UNKNOWN" && OutcomeOf(*error) == Outcome::NOT_APPLIED)
    SetErrorDetail("outcome", outcome, error);
}

// The error for a request that was refused after an attempt with an unknown outcome. It keeps its
// reason. An aborted transaction has no effect, however many attempts arrived.
inline absl::Status AfterUnknownOutcome(const absl::Status& error) {
  if (error.ok() || OutcomeOf(error) != Outcome::NOT_APPLIED ||
      ReasonOf(error) == Reason::TRANSACTION_ABORTED)
    return error;
  absl::Status unknown =
      AddContext(error, "an attempt got no answer and may have taken effect; the last one failed");
  KeepUnknownOutcome("UNKNOWN", &unknown);
  return unknown;
}

}  // namespace varve

#endif  // VARVE_COMMON_BASE_ERROR_OUTCOME_H_
