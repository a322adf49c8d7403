// The gap that a failed batch leaves for the later batches of its producer.
#ifndef VARVE_SERVER_API_SEQUENCE_GAP_H_
#define VARVE_SERVER_API_SEQUENCE_GAP_H_

#include "absl/status/status.h"
#include "common/base/error.h"

namespace varve::server {

inline bool IsSequenceGap(const absl::Status& status) {
  const Reason reason = ReasonOf(status);
  return reason == Reason::OUT_OF_ORDER_SEQUENCE || reason == Reason::PRODUCER_STATE_LOST;
}

// Returns the status to report for a batch that was sent after a failed one. Its gap is not the
// producer's fault, and a retry of both closes it.
inline absl::Status AfterFailedBatch(const absl::Status& status) {
  if (!IsSequenceGap(status)) return status;
  return MakeError(Reason::PRECEDING_BATCH_FAILED, "the batch before failed: ", MessageOf(status));
}

}  // namespace varve::server

#endif  // VARVE_SERVER_API_SEQUENCE_GAP_H_
