// Functions on queue messages, field tables and the errors of the session protocol.
#ifndef VARVE_SERVER_QUEUES_CORE_MESSAGE_H_
#define VARVE_SERVER_QUEUES_CORE_MESSAGE_H_

#include <cstdint>
#include <string_view>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "varve/state/v1/queue_session.pb.h"

namespace varve::server::queues {

namespace pb = ::varve::state::v1;

// The value of the first entry with this name, or null.
const pb::FieldValue* FindField(const pb::FieldTable& table, std::string_view name);
// The cleared value of the entry with this name, which is added if the table lacks it.
pb::FieldValue* SetField(pb::FieldTable* table, std::string_view name);
void EraseField(pb::FieldTable* table, std::string_view name);
// Whether the table nests at most kMaxFieldDepth tables or arrays.
bool IsWithinFieldDepth(const pb::FieldTable& table);

// The milliseconds of the header x-delay, or 0. INVALID_MESSAGE if it is no duration.
absl::StatusOr<int64_t> DelayOf(const pb::QueueMessage& message);
// Marks the delay as served, so that the message is not delayed again.
void NegateDelay(pb::QueueMessage* message);

enum class PublishOrigin {
  kClient,
  // A dead letter or a redrive: x-delay and deduplication do not apply, and a refused message stays
  // where it came from.
  kBroker,
};
// Serializes the message and extracts what the leader needs. MESSAGE_TOO_LARGE, or INVALID_MESSAGE
// for a bad expiration or x-delay, or headers that nest too deeply.
absl::StatusOr<pb::QueuePublish> MakePublish(const pb::QueueMessage& message,
                                             PublishOrigin origin = PublishOrigin::kClient);
// The same message for a delay queue, where its TTL, its priority and its id have no effect.
pb::QueuePublish MakeHeldPublish(const pb::QueuePublish& publish, const pb::QueueHold& hold,
                                 int64_t delay_ms);

// UNKNOWN_QUEUE, in the words that RabbitMQ's clients expect.
absl::Status UnknownQueue(std::string_view stored);
pb::QueueError ToQueueError(const absl::Status& status);
// OK for an error that is not set.
absl::Status FromQueueError(const pb::QueueError& error);

}  // namespace varve::server::queues

#endif  // VARVE_SERVER_QUEUES_CORE_MESSAGE_H_
