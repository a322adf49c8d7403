// Functions on queue messages, field tables and the errors of the session protocol.
#ifndef VARVE_SERVER_QUEUES_CORE_MESSAGE_H_
#define VARVE_SERVER_QUEUES_CORE_MESSAGE_H_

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

// UNKNOWN_QUEUE, in the words that RabbitMQ's clients expect.
absl::Status UnknownQueue(std::string_view stored);
pb::QueueError ToQueueError(const absl::Status& status);
// OK for an error that is not set.
absl::Status FromQueueError(const pb::QueueError& error);

}  // namespace varve::server::queues

#endif  // VARVE_SERVER_QUEUES_CORE_MESSAGE_H_
