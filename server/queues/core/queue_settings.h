// QueueSettings: what the arguments of a queue's definition mean.
#ifndef VARVE_SERVER_QUEUES_CORE_QUEUE_SETTINGS_H_
#define VARVE_SERVER_QUEUES_CORE_QUEUE_SETTINGS_H_

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "server/api/queue_types/virtual_host.h"
#include "server/queues/core/message.h"

namespace varve::server::queues {

enum class Overflow : uint8_t { kDropHead, kRejectPublish, kRejectPublishDlx };

// The argument that chooses QueueDefinition.safe_defaults, with "safe" or "rabbitmq". It is not
// stored.
inline constexpr std::string_view kDefaultsArgument = "x-varve-defaults";

// Numbers are integer fields, names are text fields. x-queue-type (classic or quorum) acts through
// QueueDefinition.quorum_rules. Other arguments are kept and ignored, except that an unknown name
// that begins with x-varve- is refused.
struct QueueSettings {
  std::optional<int64_t> message_ttl_ms;            // x-message-ttl
  std::optional<int64_t> expires_ms;                // x-expires
  std::optional<int64_t> max_length;                // x-max-length
  std::optional<int64_t> max_length_bytes;          // x-max-length-bytes
  Overflow overflow = Overflow::kDropHead;          // x-overflow: drop-head, reject-publish[-dlx]
  uint32_t max_priority = 0;                        // x-max-priority, up to 255
  std::optional<std::string> dead_letter_exchange;  // x-dead-letter-exchange
  std::optional<std::string> dead_letter_routing_key;  // x-dead-letter-routing-key
  bool dead_letters_need_target = false;               // x-dead-letter-strategy: at-least-once
  // Without a dead-letter exchange, a message that is rejected or over the delivery limit stays.
  bool keeps_failed_messages = false;
  std::optional<int64_t> delivery_limit;  // x-delivery-limit: redeliveries of one message
  bool single_active_consumer = false;    // x-single-active-consumer, a boolean field
  int64_t deduplication_ms = 0;           // x-varve-dedup-ms
  // The wait before the first redelivery, which doubles with each further one up to the maximum.
  int64_t backoff_ms = 0;      // x-varve-backoff-ms
  int64_t backoff_max_ms = 0;  // x-varve-backoff-max-ms; by default an hour, or backoff_ms if more
  std::string topic;           // x-varve-topic
  bool topic_from_latest = false;    // x-varve-topic-start: earliest (the default) or latest
  std::string content_type;          // x-varve-content-type, for records of the topic without one
  int64_t consumer_timeout_ms = 0;   // x-consumer-timeout; 0: none
  bool weighted_priorities = false;  // a quorum queue without x-max-priority; see ReadyOrder
  bool is_delay_queue = false;       // follows from the name

  // The lane of a message that was published with this priority.
  [[nodiscard]] uint32_t LaneOf(uint32_t priority) const;
};

// Whether kDefaultsArgument asks for safe defaults; nullopt if it is absent or not valid.
std::optional<bool> AsksForSafeDefaults(const pb::QueueDefinition& definition);

// The type that x-queue-type names, if any.
pb::QueueType DeclaredTypeOf(const pb::QueueDefinition& definition);
// That type, or else the default that the queue got when it was created.
pb::QueueType TypeOf(const pb::QueueDefinition& definition);
// "classic", "quorum", or empty.
std::string_view QueueTypeName(pb::QueueType type);

// The milliseconds of an x-consumer-timeout, which may be a number or decimal text. A void value
// and 0 mean no timeout. Nullopt if the value is no duration.
std::optional<int64_t> ParseConsumerTimeout(const pb::FieldValue& value);

// INVALID_QUEUE_ARGUMENT names the argument that is wrong.
absl::StatusOr<QueueSettings> ParseQueueSettings(const pb::QueueDefinition& definition);
// The same without the checks. An argument that is not valid counts as absent.
QueueSettings ReadQueueSettings(const pb::QueueDefinition& definition);

// Refuses what ParseQueueSettings has to tolerate because older releases have stored it.
absl::Status CheckNewQueue(const pb::QueueDefinition& definition);

// QUEUE_MISMATCH names the first flag or known argument in which a redeclaration differs.
absl::Status CheckEquivalent(const pb::QueueDefinition& current,
                             const pb::QueueDefinition& received);

}  // namespace varve::server::queues

#endif  // VARVE_SERVER_QUEUES_CORE_QUEUE_SETTINGS_H_
