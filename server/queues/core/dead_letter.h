// The history of a dead letter, in RabbitMQ's headers x-death, x-first-death-* and x-last-death-*.
#ifndef VARVE_SERVER_QUEUES_CORE_DEAD_LETTER_H_
#define VARVE_SERVER_QUEUES_CORE_DEAD_LETTER_H_

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "common/base/types.h"
#include "server/queues/core/message.h"

namespace varve::server::queues {

// The numbers are stored.
enum class DeathReason : uint8_t {
  kNone = 0,
  kRejected = 1,
  kExpired = 2,
  kMaxLength = 3,
  kDeliveryLimit = 4,
};

struct Death {
  std::string_view queue;
  DeathReason reason = DeathReason::kRejected;
  WallTime time;
  std::string_view exchange;                    // the queue's dead-letter exchange
  std::optional<std::string_view> routing_key;  // absent: the message keeps its own
};
// Adds the death to the history, removes the expiration, and addresses the message to the
// dead-letter exchange.
void RecordDeath(const Death& death, pb::QueueMessage* message);

// Whether the dead letter has died in `target` before, with no rejection and no client's
// publish since. It would circle forever, so it is not published to that queue.
bool IsDeadLetterCycle(const pb::QueueMessage& message, std::string_view target);
// Whether x-death names the queue, for whatever reason.
bool HasDiedIn(const pb::QueueMessage& message, std::string_view queue);

// Prepares a dead letter for a redrive, and returns the queue in which it died last. The message
// gets back the exchange and routing key that it had there, and loses its history. Returns nullopt
// and changes nothing if the message has no history.
std::optional<std::string> PrepareRedrive(pb::QueueMessage* message);

}  // namespace varve::server::queues

#endif  // VARVE_SERVER_QUEUES_CORE_DEAD_LETTER_H_
