// The options and the outcome of an append.
#ifndef VARVE_SERVER_PARTITION_LOG_APPEND_OUTCOME_H_
#define VARVE_SERVER_PARTITION_LOG_APPEND_OUTCOME_H_

#include <memory>
#include <optional>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "common/base/types.h"
#include "common/env/clock.h"
#include "server/api/append_condition.h"

namespace varve::server {

// How far a batch has come, and when. Confined to the partition's shard.
struct AppendTimes {
  Nanos dirty_wait = 0;  // before the proposal, until the disk had written earlier batches
  std::optional<MonoTime> proposed;
  std::optional<MonoTime> written;  // handed to the leader's journal
  std::optional<MonoTime> durable;  // on the leader
};

struct AppendOptions {
  // An unknown producer may begin at any sequence, as in Kafka, unless the log never had records.
  bool any_first_sequence = false;
  // A transactional batch does not add the partition to its transaction (classic protocol).
  bool verify_only = false;
  // The records get the append time of the entry as their timestamp.
  bool log_append_time = false;
  // When the partition was created or restored. A restore may have lost the latest batches of a
  // producer that has not written since, so `any_first_sequence` lets that one skip ahead too.
  WallTime restored = {};
  // Set by a mirror: the batch is appended at this offset or not at all.
  std::optional<Offset> mirror_offset = {};
  // The broker has chosen timestamps of the batch, so they do not show how old it is.
  bool dated_by_broker = false;
  // The producer has one counter for the topic, so the batch may have any later sequence.
  bool sequence_may_skip = false;
  std::shared_ptr<AppendTimes> times = {};        // The appender fills it in, unless it is null.
  std::optional<AppendCondition> condition = {};  // The caller checks its topic.
};

struct AppendOutcome {
  Offset base_offset;
  WallTime append_time;
  Term leader_epoch;
  bool duplicate = false;  // an earlier attempt of the producer had appended it
};
using AppendDone = absl::AnyInvocable<void(absl::StatusOr<AppendOutcome>)>;

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_LOG_APPEND_OUTCOME_H_
