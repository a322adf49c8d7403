// The outcome of an append.
#ifndef VARVE_SERVER_PARTITION_LOG_APPEND_OUTCOME_H_
#define VARVE_SERVER_PARTITION_LOG_APPEND_OUTCOME_H_

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "common/base/types.h"
#include "common/env/clock.h"
#include "server/api/append_options.h"

namespace varve::server {

struct AppendOutcome {
  Offset base_offset;
  WallTime append_time;
  Term leader_epoch;
  bool duplicate = false;  // an earlier attempt of the producer had appended it
};
using AppendDone = absl::AnyInvocable<void(absl::StatusOr<AppendOutcome>)>;

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_LOG_APPEND_OUTCOME_H_
