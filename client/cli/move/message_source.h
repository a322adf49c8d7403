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
  // Acknowledges the i-th message of the round if stored[i], and returns the others to the queue.
  virtual Status EndRound(const std::vector<bool>& stored) = 0;
};

// Contacts nobody yet. It fails if this program was built without librabbitmq.
Result<std::unique_ptr<MessageSource>> OpenMessageSource(const SourceAddress& address);

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_MOVE_MESSAGE_SOURCE_H_
