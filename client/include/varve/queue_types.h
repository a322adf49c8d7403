// The values that varve/queue.h takes and returns: messages, settings and descriptions of queues.
#ifndef VARVE_QUEUE_TYPES_H_
#define VARVE_QUEUE_TYPES_H_

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <variant>
#include <vector>

namespace varve {
inline namespace v0 {

struct QueueField;
struct QueueValue;
using QueueTable = std::vector<QueueField>;  // The library returns it in order of name.
using QueueArray = std::vector<QueueValue>;

// A value of a header or of a queue argument. A string holds text or any other bytes. AMQP's
// timestamps arrive as integers, in seconds, and its decimals as doubles.
struct QueueValue
    : std::variant<std::monostate, std::string, int64_t, bool, double, QueueTable, QueueArray> {
  using variant::variant;
};
struct QueueField {
  std::string name;
  QueueValue value;
};

// An empty string is an absent property. Each property and header name is UTF-8 of up to 255 bytes.
struct QueueMessage {
  std::string body = {};  // any bytes, at most 32 MiB
  QueueTable headers = {};
  std::string message_id = {};  // the key of deduplication
  std::string content_type = {};
  std::string content_encoding = {};
  std::string correlation_id = {};
  std::string reply_to = {};
  std::string type = {};
  std::string app_id = {};
  std::string user_id = {};      // If set, it must be the sender's user.
  std::string routing_key = {};  // ignored when the message is sent to a queue
  uint32_t priority = 0;         // up to 255; higher comes first in a queue with max_priority
  uint64_t timestamp = 0;        // the sender's, in seconds since the Unix epoch
  std::optional<std::chrono::milliseconds> ttl = {};
  std::chrono::milliseconds delay{0};  // when sending: the message becomes ready this much later
};

struct QueueDelivery {
  // What becomes of the message if this attempt fails.
  enum class Fate {
    kRetried,
    kDeadLetter,  // It has reached the delivery limit.
    kDropped,     // It has reached the delivery limit of a queue that keeps no dead letters.
  };

  QueueMessage message;
  std::string exchange = {};        // where it was published; empty if it was sent to a queue
  uint32_t earlier_deliveries = 0;  // above 0: redelivered
  int64_t enqueued_ms = 0;
  // The lease, and the broker that keeps it. Both are empty from Peek.
  std::string receipt = {};
  std::string broker = {};
  uint32_t attempt = 1;  // It leaves out the earlier deliveries that have used up no attempt.
  Fate fate = Fate::kRetried;
  uint64_t number = 0;  // identifies the message within its queue, at every delivery
};

// What to do with a delivery.
struct QueueSettlement {
  enum class Action {
    kAcknowledge,  // The message is done and is removed.
    kRelease,      // It returns to the queue after `time`, by default after the queue's back-off.
    kReject,       // It becomes a dead letter.
    kRenew,        // Its lease ends `time` from now, by default after as long as the first lease.
  };
  Action action = Action::kAcknowledge;
  std::optional<std::chrono::milliseconds> time = {};
  bool uncounted = false;  // with kRelease: it uses up no attempt, and no back-off applies
};

enum class QueueOverflow {
  kDropHead,          // The oldest message is dead-lettered or dropped.
  kRejectPublish,     // The new message is refused with QUEUE_FULL. This is the default.
  kRejectPublishDlx,  // It is refused and also dead-lettered.
};

// What is absent has its default. docs/reference/queues.md lists the settings and their AMQP names.
struct QueueSettings {
  using Duration = std::optional<std::chrono::milliseconds>;

  Duration message_ttl = {};
  Duration expires = {};  // The queue is deleted when nobody has used it for so long.
  std::optional<int64_t> max_length = {};
  std::optional<int64_t> max_length_bytes = {};
  std::optional<QueueOverflow> overflow = {};
  std::optional<int64_t> max_priority = {};
  // The empty exchange routes dead letters to the queue that the routing key names.
  std::optional<std::string> dead_letter_exchange = {};
  std::optional<std::string> dead_letter_routing_key = {};
  std::optional<int64_t> delivery_limit = {};  // retries before a message is a dead letter
  // The wait before the first retry, which doubles with each further one up to the maximum. By
  // default it begins at 1 s and ends at 1 min.
  Duration backoff = {};
  Duration backoff_max = {};
  Duration deduplication_window = {};
  bool single_active_consumer = false;
  std::optional<std::string> topic = {};  // The queue works off its committed records.
  bool topic_from_latest = false;
  std::optional<std::string> content_type = {};  // for records of the topic that have none
};

struct NewQueue {
  std::string name;
  QueueSettings settings = {};
  QueueTable arguments = {};   // further AMQP arguments
  bool transient = false;      // for AMQP clients that declare the queue with durable=false
  bool auto_delete = false;    // The queue is deleted when its last consumer has gone.
  bool validate_only = false;  // The result is the same, but nothing is created.
};

// A reason why clients of a queue cannot make progress.
struct QueueProblem {
  std::string code;  // of docs/reference/conditions.md
  std::string cause;
  uint64_t age_ms = 0;
};

// Messages per second, over the last 5 to 10 seconds.
struct QueueRates {
  double published = 0;
  double delivered = 0;
  double acknowledged = 0;
  double redelivered = 0;
};

struct QueueStatistics {
  uint64_t ready = 0;        // the queue's depth
  uint64_t ready_bytes = 0;  // of bodies
  uint64_t unacknowledged = 0;
  uint64_t delayed = 0;
  uint64_t consumers = 0;
  uint64_t oldest_age_ms = 0;  // of the oldest ready message
  // How long messages have been ready without a delivery or an acknowledgement. It is 0 for
  // temporary queues, and for queues with both a message TTL and a dead-letter exchange.
  uint64_t stalled_ms = 0;
  // The next ten are counts since the queue was created.
  uint64_t published = 0;
  uint64_t delivered = 0;  // includes redeliveries
  uint64_t redelivered = 0;
  uint64_t acknowledged = 0;
  uint64_t dead_lettered = 0;
  uint64_t dropped = 0;             // for lack of a dead-letter target
  uint64_t expired = 0;             // also counted in one of the two above
  uint64_t duplicates = 0;          // dropped by deduplication
  uint64_t refused = 0;             // by a length limit
  uint64_t topic_records_lost = 0;  // deleted from the topic before the queue copied them

  // Dead letters that this queue keeps, because they have no target or their target refuses them;
  // for how long there have been any; and the last cause.
  uint64_t refused_dead_letters = 0;
  uint64_t refused_dead_letters_ms = 0;
  std::string dead_letter_refusal = {};

  // For a queue that works off a topic: the offsets that it has not copied yet, and the age of the
  // oldest record among them.
  uint64_t topic_lag = 0;
  uint64_t topic_lag_ms = 0;
  std::vector<QueueProblem> problems = {};

  QueueRates rates = {};
  uint64_t idle_ms = 0;  // since the last delivery or acknowledgement, or since the creation
};

// A consumer, or a channel that holds messages which it has fetched or whose consumer was
// cancelled.
struct QueueConsumerDescription {
  std::string queue;
  std::string tag = {};  // empty if it is no consumer
  uint32_t node = 0;
  uint64_t connection = 0;  // its id in that broker's list of connections; 0 if it has none
  uint64_t channel = 0;     // AMQP's channel number
  std::string protocol = {};
  std::string user = {};
  std::string address = {};
  std::string client_name = {};
  uint32_t prefetch = 0;  // 0: no limit
  bool acknowledges = false;
  bool exclusive = false;
  bool active = false;  // false while another consumer is the single active one
  int32_t priority = 0;
  uint64_t unacknowledged = 0;  // the messages that it holds
  uint64_t oldest_held_ms = 0;
};

struct QueueConsumerList {
  std::vector<QueueConsumerDescription> consumers = {};  // those of one queue are together
  std::vector<uint32_t> unreachable_nodes = {};          // Their consumers are missing.
};

struct QueueBinding {
  std::string exchange;
  std::string routing_key;
  QueueTable arguments;
};

struct QueueDescription {
  std::string name;
  int64_t created_ms = 0;
  bool durable = false;  // AMQP's flag. Every queue is stored durably.
  bool exclusive = false;
  bool auto_delete = false;
  QueueTable arguments = {};  // the settings, under their AMQP names
  QueueStatistics statistics = {};
  // The rest is set only by Describe.
  std::vector<QueueBinding> bindings = {};  // the first 1,000
  uint64_t binding_count = 0;
  uint32_t partition = 0;  // of the internal topic @queues
  uint32_t leader_node = 0;

  // List and Describe both set these: the name of the policy that applies, and its definition.
  std::string policy = {};
  QueueTable effective_policy = {};

  std::string virtual_host = "/";
  std::string type = {};  // "classic", "quorum", or empty if the queue has none
  std::string operator_policy = {};
  uint64_t dead_letters = 0;   // that no target has stored yet, the refused ones included
  bool safe_defaults = false;  // false: it has RabbitMQ's, and drops messages in more cases
};

}  // namespace v0
}  // namespace varve

#endif  // VARVE_QUEUE_TYPES_H_
