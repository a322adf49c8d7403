// Requests, replies and limits of the QueueService.
#ifndef VARVE_SERVER_API_QUEUE_REQUESTS_H_
#define VARVE_SERVER_API_QUEUE_REQUESTS_H_

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "varve/state/v1/queue.pb.h"

namespace varve::server {

// Consuming from this name without acknowledgements gives the channel a private reply queue, whose
// name replaces it in the reply_to of the channel's publishes.
inline constexpr std::string_view kDirectReplyTo = "amq.rabbitmq.reply-to";
// The exchange kTopicExchangePrefix + NAME appends to the topic NAME.
inline constexpr std::string_view kTopicExchangePrefix = "varve.topic.";

// The publishes and settlements that one transaction may buffer.
inline constexpr size_t kMaxTransactionOperations = 10'000;
inline constexpr size_t kMaxConsumersPerChannel = 1'000;

struct ChannelOptions {
  // AMQP's rule: after an operation has failed, later ones fail with CANCELLED and have no effect,
  // except Close. A publish that a queue refuses (PublishOutcome::kRefused) is not such a failure.
  bool stop_after_error = false;
  uint16_t number = 0;  // the client's own number for the channel, which listings show
  // Each operation is one request of a client, and counts in the metrics of requests. A gRPC call
  // may take several operations, and is counted as a whole.
  bool counts_requests = false;
};

struct DeclareQueueRequest {
  state::v1::QueueDefinition definition;  // Without a name, the service generates one.
  bool passive = false;                   // Only checks that the queue exists.
  // If neither x-queue-type nor the virtual host makes it a quorum queue; otherwise it has no type.
  bool classic_by_default = false;
  bool keep = false;      // with `passive`: x-expires waits for a consumer
  bool restores = false;  // A restore may also create a delay queue.
};
struct DeclareQueueReply {
  std::string name;
  uint64_t messages = 0;  // ready
  uint32_t consumers = 0;
  bool created = false;
};

struct DeleteQueueRequest {
  std::string queue;
  bool if_unused = false;
  bool if_empty = false;
  bool must_exist = false;
};

struct ListQueuesRequest {
  std::string prefix;
  std::string after;      // The page starts behind this stored name.
  uint32_t limit = 1000;  // 1 to 1,000
  bool all_virtual_hosts = false;
  bool with_delay_queues = false;
};
struct ListQueuesReply {
  std::vector<state::v1::QueueInfo> queues;  // with their stored names, in that order
  bool more = false;
};

struct BindingSpec {
  std::string source;       // an exchange
  std::string destination;  // a queue, or an exchange
  bool to_exchange = false;
  std::string routing_key;
  state::v1::FieldTable arguments;
};

struct DescribeQueueReply {
  state::v1::QueueInfo info;          // with the stored name
  std::vector<BindingSpec> bindings;  // those whose source the user may describe
  uint32_t partition = 0;             // of @queues
  uint32_t leader_node = 0;
};

struct PeekRequest {
  std::string queue;
  uint32_t max_messages = 1;  // The reply also ends at 1,000 messages and at about 1 MiB.
  uint32_t skip = 0;          // the messages to leave out first
  bool kept = false;  // the dead letters that the queue keeps instead; needs kFeatureLevel13
};

// Moves the messages that are ready in `queue` at the start, at least once each. A message that has
// no target, or for which its target has no room, stays in `queue`.
struct RedriveRequest {
  std::string queue;
  std::string target;         // empty: the queue in which each message died last
  uint64_t max_messages = 0;  // 0: all
  bool kept = false;          // as in PeekRequest
};
struct RedriveReply {
  uint64_t moved = 0;
  uint64_t skipped = 0;
  absl::Status first_skip;  // why the first skipped message stayed
};

struct DeclareExchangeRequest {
  std::string name;
  std::string type;  // direct, fanout, topic or headers
  bool passive = false;
  bool durable = false;
  bool auto_delete = false;
  bool internal = false;
  state::v1::FieldTable arguments;
};
struct DeleteExchangeRequest {
  std::string name;
  bool if_unused = false;
};

struct SetPolicyRequest {
  state::v1::QueuePolicy policy;  // with its plain name; the service fills in `set_by`
  bool validate_only = false;
  bool keep_unknown_keys = false;
  // Further policies, each with another name. All take effect in one step, or none does.
  std::vector<state::v1::QueuePolicy> together = {};
};
struct ListPoliciesRequest {
  bool all_virtual_hosts = false;
};

// The message's exchange and routing key address it. The service checks user_id against a user
// who has logged in, follows the headers CC and BCC, and removes BCC.
struct PublishRequest {
  state::v1::QueueMessage message;
  bool mandatory = false;
  // If set, the message comes from another broker and goes to this queue alone, as it is.
  std::string moved_to = {};
};
struct PublishOutcome {
  enum class Kind : uint8_t {
    kStored,      // Every target has committed it. AMQP: basic.ack.
    kUnroutable,  // It has no target. AMQP: basic.return if `returned` is set, then basic.ack.
    kRefused,     // A target did not take it, for example with QUEUE_FULL. AMQP: basic.nack.
    kFailed,      // It is invalid or forbidden, or its exchange is missing. AMQP: a channel error.
  };
  Kind kind = Kind::kStored;
  absl::Status error;                                 // with kRefused and kFailed
  std::unique_ptr<state::v1::QueueMessage> returned;  // an unroutable, mandatory message
};

struct ConsumeRequest {
  std::string queue;
  std::string tag;  // Without one, the service generates one.
  bool no_ack = false;
  bool exclusive = false;
  int32_t priority = 0;  // the argument x-priority
  // The argument x-consumer-timeout, which replaces the queue's. 0 is no timeout.
  std::optional<int64_t> timeout_ms = std::nullopt;
};

enum class PrefetchScope : uint8_t {
  kNewConsumers,  // each consumer that starts afterwards has this limit, and the channel has none
  kChannel,       // all consumers share the limit, and a change applies at once
  kInferred,      // kNewConsumers, or kChannel if the call is meant for the running consumers
};

// What a listener knows of the unsettled deliveries that its client's program has got.
struct SeenDeliveries {
  std::vector<uint64_t> tags;
  bool complete = true;  // false: the program may have got others too, without a report
};

struct ChannelDelivery {
  uint64_t tag = 0;
  std::string consumer;  // the consumer's tag; empty for Get and Peek
  // Above 0 the message is redelivered, and the service has set its header x-delivery-count.
  uint32_t earlier_deliveries = 0;
  int64_t enqueued_ms = 0;
  state::v1::QueueMessage message;
  uint32_t uncounted_deliveries = 0;  // those of the earlier ones that have used up no attempt
  state::v1::QueueFate fate = state::v1::QUEUE_FATE_RETRIED;
  uint64_t number = 0;  // of the message within its queue
};

struct GetRequest {
  std::string queue;
  bool no_ack = false;
  uint32_t max_messages = 1;  // at most 1,000
};
struct GetReply {
  std::vector<ChannelDelivery> deliveries;  // empty only if no message is ready
  uint64_t remaining = 0;
};

struct Settlement {
  // After kRequeueUncounted, the delivery has used up no attempt, and no back-off applies. Without
  // `delay_ms` it means that the program may have got the message, and needs kFeatureLevel13.
  enum class Kind : uint8_t { kAcknowledge, kRequeue, kReject, kRequeueUncounted };
  Kind kind = Kind::kAcknowledge;
  uint64_t tag = 0;
  bool multiple = false;  // also every unsettled lower tag; with tag 0, all of them
  std::optional<int64_t> delay_ms = std::nullopt;  // for a requeue; replaces the queue's back-off
};

}  // namespace varve::server

#endif  // VARVE_SERVER_API_QUEUE_REQUESTS_H_
