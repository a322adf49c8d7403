// CheckAcks: what a produce request may ask for with `acks`.
#ifndef VARVE_SERVER_SERVICE_PRODUCE_ACKS_H_
#define VARVE_SERVER_SERVICE_PRODUCE_ACKS_H_

#include <cstdint>

#include "absl/status/status.h"
#include "common/base/error.h"
#include "common/record/record_batch.h"
#include "server/api/messages.h"

namespace varve::server {

// INVALID_REQUEST for a producer id without acks of all. Today both values mean durable on a
// majority. Where less is enough one day, an acknowledged batch may be lost, and that leaves a gap
// in its producer's numbers that no retry closes.
inline absl::Status CheckAcks(Acks acks, int64_t producer_id) {
  if (acks == Acks::kAll || producer_id == kNoProducerId) return absl::OkStatus();
  return MakeError(Reason::INVALID_REQUEST, "acks must be ACKS_ALL for a batch with a producer id");
}

}  // namespace varve::server

#endif  // VARVE_SERVER_SERVICE_PRODUCE_ACKS_H_
