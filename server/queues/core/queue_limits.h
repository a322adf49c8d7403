// The limits of queues. docs/reference/limits.md states them for users.
#ifndef VARVE_SERVER_QUEUES_CORE_QUEUE_LIMITS_H_
#define VARVE_SERVER_QUEUES_CORE_QUEUE_LIMITS_H_

#include <cstddef>
#include <cstdint>

#include "common/base/limits.h"
#include "common/env/clock.h"

namespace varve::server::queues {

inline constexpr size_t kMaxQueueNameBytes = 255;
inline constexpr size_t kMaxMessageIdBytes = 255;
// The arguments of one queue, serialized.
inline constexpr size_t kMaxQueueArgumentBytes = 4 * limits::kKiB;
// Nested tables and arrays. A table takes three of the 100 levels that protobuf parses.
inline constexpr int kMaxFieldDepth = 16;

// A message holds the largest record of a topic. It must fit one log entry, together with the state
// that its publish changes.
inline constexpr size_t kMaxMessageBodyBytes = limits::kMaxBatchBytes;
// Everything but the body, serialized.
inline constexpr size_t kMaxMessagePropertyBytes = 256 * limits::kKiB;
// A serialized message. It leaves room for the history of a dead letter.
inline constexpr size_t kMaxStoredMessageBytes =
    kMaxMessageBodyBytes + 2 * kMaxMessagePropertyBytes;
static_assert(kMaxStoredMessageBytes + 512 * limits::kKiB <= limits::kMaxEntryPayloadBytes);
// TTLs, delays, back-offs, x-expires and the deduplication window: ten years, as in RabbitMQ.
inline constexpr int64_t kMaxQueueDurationMs = 315'360'000'000;

// Commands that are committed together: their serialized size, and their number.
inline constexpr size_t kMaxJoinedBytes = 4 * limits::kMiB;
inline constexpr size_t kMaxJoinedCommands = 10'000;
inline constexpr size_t kMaxSettleIds = 1'000;
inline constexpr size_t kMaxGetMessages = 1'000;
inline constexpr size_t kMaxPeekMessages = 1'000;

// Of one partition of @queues.
inline constexpr size_t kMaxQueuesPerPartition = 10'000;
inline constexpr size_t kMaxConsumersPerPartition = 20'000;
// Messages that were delivered and are not gone yet, which the leader keeps in memory. A queue may
// have one for each KiB of the broker's memory, within the first two bounds, and a partition
// kExtraTakenPerPartition more than that. At either limit, a queue delivers only messages that were
// delivered before, but every queue may have kMinTakenPerQueue.
inline constexpr size_t kLowestTakenLimit = 250'000;
inline constexpr size_t kHighestTakenLimit = 4'000'000;  // An attach lists them in one packet.
inline constexpr size_t kExtraTakenPerPartition = 250'000;
inline constexpr size_t kMinTakenPerQueue = 16;

// Of the cluster. Every partition of @queues has a copy, which must fit one step.
inline constexpr size_t kMaxPolicies = 5'000;
inline constexpr size_t kMaxPolicyBytes = 1 * limits::kMiB;  // all together, serialized
inline constexpr size_t kMaxPolicyPatternBytes = 4 * limits::kKiB;

// After this time, a dead letter of a deleted queue is dropped if its next attempt fails too.
inline constexpr int64_t kDeletedQueueRetryMs = 3'600'000;

// A delay queue is deleted when it has been empty for this long.
inline constexpr int64_t kDelayQueueExpiresMs = 600'000;

inline constexpr Nanos kQueueHeartbeatInterval = kSecond;
inline constexpr Nanos kQueueSessionTimeout = 10 * kSecond;
inline constexpr Nanos kStoppedBrokerCheckInterval = 50 * kMillisecond;

}  // namespace varve::server::queues

#endif  // VARVE_SERVER_QUEUES_CORE_QUEUE_LIMITS_H_
