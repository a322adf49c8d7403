// AppendOptions: how one batch is to be appended, from its listener to its partition.
#ifndef VARVE_SERVER_API_APPEND_OPTIONS_H_
#define VARVE_SERVER_API_APPEND_OPTIONS_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <vector>

#include "common/base/types.h"
#include "common/env/clock.h"

namespace varve::server {

// What must not have been written at or after a condition's position.
enum class ConditionScope : uint8_t { kPartition, kKeys };

// The end of the partition as the writer has last seen it
// (docs/internals/idempotence.md#conditional-appends).
struct AppendCondition {
  Offset offset;
  Term leader_epoch = {};  // 0: not known
  std::optional<TopicId> topic = {};
  ConditionScope scope = ConditionScope::kPartition;
};

// How far a batch has come, and when. Confined to the partition's shard.
struct AppendTimes {
  Nanos dirty_wait = 0;  // before the proposal, until the disk had written earlier batches
  std::optional<MonoTime> proposed;
  std::optional<MonoTime> written;  // handed to the leader's journal
  std::optional<MonoTime> durable;  // on the leader
};

struct AppendOptions {
  // An unknown producer may begin at any sequence, as in Kafka, unless the log never had records.
  // The caller must know that no earlier batch of the producer is in flight or will be sent again.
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
  std::vector<uint64_t> key_hashes = {};  // one for each record, if the condition's scope is kKeys
};

}  // namespace varve::server

#endif  // VARVE_SERVER_API_APPEND_OPTIONS_H_
