// MessageSource: the AMQP broker that `varve queue move` takes messages from.
#ifndef VARVE_CLIENT_CLI_MOVE_MESSAGE_SOURCE_H_
#define VARVE_CLIENT_CLI_MOVE_MESSAGE_SOURCE_H_

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "client/cli/move/source_address.h"
#include "varve/queue.h"
#include "varve/status.h"

namespace varve::cli {

struct SourceDepth {
  uint64_t ready = 0;
  uint64_t consumers = 0;
  uint64_t kept = 0;  // by this MessageSource, and therefore not ready
};

// What becomes of a message at the end of its round.
enum class MessageFate : uint8_t {
  kReturned,  // It goes back to its queue, and so do those that were kept.
  kStored,    // It is acknowledged.
  kKept,      // It stays unacknowledged until the connection ends, so later rounds pass over it.
};

// Messages leave in rounds: BeginRound, Take until it returns none, and EndRound. The broker keeps
// a message until EndRound acknowledges it. Calls block. A failed connection gives a retryable
// error, and the next Depth or BeginRound connects again. Not thread-safe.
class MessageSource {
 public:
  virtual ~MessageSource() = default;

  // RabbitMQ's major version, or 0 if the source is another broker.
  virtual Result<int> RabbitMqVersion() = 0;
  // UNKNOWN_QUEUE if the queue does not exist.
  virtual Result<SourceDepth> Depth(const std::string& queue) = 0;
  // Asks for at most `count` messages. With `subscribe` the broker pushes them, which is faster,
  // but the end of the round then deletes an auto-delete queue.
  virtual Status BeginRound(const std::string& queue, uint16_t count, bool subscribe) = 0;
  // The round's next messages, in order. It stops after the one that reaches `max_bytes`.
  virtual Result<std::vector<MovedMessage>> Take(size_t max_bytes) = 0;
  // The message_id of the round's message at `index`. It is empty if the message has none.
  [[nodiscard]] virtual std::string IdOf(size_t index) const = 0;
  // Messages beyond the end of `fates` are returned.
  virtual Status EndRound(const std::vector<MessageFate>& fates) = 0;
};

// Contacts nobody yet.
std::unique_ptr<MessageSource> OpenMessageSource(const SourceAddress& address);

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_MOVE_MESSAGE_SOURCE_H_
