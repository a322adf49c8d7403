// QueueService: work queues, exchanges and bindings, as the AMQP and gRPC listeners see them.
// docs/internals/queue_routing.md describes what happens behind it.
#ifndef VARVE_SERVER_API_QUEUE_SERVICE_H_
#define VARVE_SERVER_API_QUEUE_SERVICE_H_

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "server/api/delivery_lease.h"
#include "server/api/queue_admin_requests.h"
#include "server/api/queue_requests.h"
#include "server/api/queue_types/drops.h"
#include "server/api/request_context.h"

namespace varve::server {

// Is called exactly once, as QueueConnection describes.
template <class T>
using QueueReply = absl::AnyInvocable<void(absl::StatusOr<T>)>;
using QueueDone = absl::AnyInvocable<void(absl::Status)>;

// What a channel reports without being asked.
class QueueChannelEvents {
 public:
  virtual ~QueueChannelEvents() = default;
  // Delivery tags count from 1 on each channel, in the order of this call and the replies of Get.
  virtual void OnDeliveries(std::vector<ChannelDelivery> deliveries) = 0;
  // The outcomes of the next publishes, in the order of Publish and without gaps, so a listener can
  // confirm cumulatively. A returned message must be sent to the client before its confirm.
  virtual void OnPublished(std::vector<PublishOutcome> outcomes) = 0;
  // The consumer's queue was deleted, or the user lost the right to read it.
  virtual void OnConsumerCancelled(const std::string& tag, const absl::Status& why) = 0;
  // Settle or Recover failed, for example with UNKNOWN_DELIVERY, or a delivery has exceeded its
  // consumer timeout. The listener must close the channel.
  virtual void OnChannelError(const absl::Status& why) = 0;
};

class QueueConnectionEvents {
 public:
  virtual ~QueueConnectionEvents() = default;
  // Publish returned false, and the listener may read from its client again.
  virtual void OnResume() = 0;
  // A publish of this connection waits because disks are full, or no longer does.
  virtual void OnBlocked(const std::string& reason) = 0;
  virtual void OnUnblocked() = 0;
  // The service has closed the connection and its channels; the listener must disconnect the
  // client. QUEUE_SESSION_ENDED: this broker was cut off for so long that the connection's
  // deliveries and exclusive queues were released. SHUTTING_DOWN: the broker stops.
  // UNKNOWN_VIRTUAL_HOST: the virtual host was deleted.
  virtual void OnLost(const absl::Status& why) = 0;
};

// An ordered sequence of operations. Each takes effect after all earlier ones of the channel, so a
// listener need not wait for a reply before it makes the next call. The service authorises every
// operation, and applies byte quotas to publishes and deliveries.
//
// Errors and their AMQP codes: UNKNOWN_QUEUE, UNKNOWN_EXCHANGE, UNKNOWN_TOPIC (404); QUEUE_LOCKED
// (405); PERMISSION_DENIED, UNAUTHENTICATED, RESERVED_NAME, INTERNAL_EXCHANGE, EXCLUSIVE_CONSUMER
// (403); CONSUMER_TAG_IN_USE (530); OVERLOADED, NO_SPACE, QUEUE_LIMIT (506);
// INVALID_EXCHANGE_TYPE and every other refusal (406). The service
// retries across leader changes. After at most 30 seconds without a leader, an operation fails with
// QUEUE_SESSION_ENDED, or with DEADLINE_EXCEEDED if it concerns only exchanges or topics.
class QueueChannel {
 public:
  virtual ~QueueChannel() = default;  // as Close

  virtual void DeclareQueue(DeclareQueueRequest request, QueueReply<DeclareQueueReply> reply) = 0;
  // The replies are the numbers of messages removed. Deleting a missing queue succeeds with 0,
  // unless `must_exist` is set.
  virtual void DeleteQueue(DeleteQueueRequest request, QueueReply<uint64_t> reply) = 0;
  virtual void PurgeQueue(std::string queue, QueueReply<uint64_t> reply) = 0;
  // Removes the dead letters that the queue keeps. It needs kFeatureLevel13.
  virtual void PurgeKept(std::string queue, QueueReply<uint64_t> reply) = 0;
  // Covers the whole cluster, and leaves out the queues that the user may not describe.
  virtual void ListQueues(ListQueuesRequest request, QueueReply<ListQueuesReply> reply) = 0;
  virtual void DescribeQueue(std::string queue, QueueReply<DescribeQueueReply> reply) = 0;
  // The first ready messages, which stay in the queue. Their delivery tags are 0.
  virtual void Peek(PeekRequest request, QueueReply<std::vector<ChannelDelivery>> reply) = 0;
  virtual void Redrive(RedriveRequest request, QueueReply<RedriveReply> reply) = 0;

  // A change that was answered holds for every later publish on every broker. Deleting a missing
  // exchange or binding succeeds.
  virtual void DeclareExchange(DeclareExchangeRequest request, QueueDone done) = 0;
  virtual void DeleteExchange(DeleteExchangeRequest request, QueueDone done) = 0;
  virtual void Bind(BindingSpec binding, QueueDone done) = 0;
  virtual void Unbind(BindingSpec binding, QueueDone done) = 0;
  // As DeclareExchange. The reply says whether the exchange was missing before.
  virtual void CreateExchange(CreateExchangeRequest request, QueueReply<bool> reply) = 0;
  // These cover the whole cluster, and leave out what the user may not describe.
  virtual void ListExchanges(ListExchangesRequest request,
                             QueueReply<ListExchangesReply> reply) = 0;
  virtual void ListBindings(ListBindingsRequest request, QueueReply<ListBindingsReply> reply) = 0;
  virtual void ListConsumers(ListConsumersRequest request,
                             QueueReply<ListConsumersReply> reply) = 0;

  // A change that was answered holds for every queue and exchange, also those declared later. The
  // reply to SetPolicy is false if it has replaced a policy. INVALID_POLICY, UNKNOWN_POLICY.
  virtual void SetPolicy(SetPolicyRequest request, QueueReply<bool> reply) = 0;
  virtual void DeletePolicy(std::string name, QueueReply<bool> reply) = 0;
  // These two change nothing. They ask every leader of queues, and wait only briefly for each.
  virtual void PreviewPolicies(PreviewPoliciesRequest request,
                               QueueReply<v1::PreviewPoliciesReply> reply) = 0;
  virtual void ListDeadLetterSources(std::string queue,
                                     QueueReply<v1::ListDeadLetterSourcesReply> reply) = 0;
  // In order of their stored names.
  virtual void ListPolicies(ListPoliciesRequest request,
                            QueueReply<std::vector<state::v1::QueuePolicy>> reply) = 0;

  // Takes all the messages; pass as many as have arrived. False: the connection has too much in
  // flight, and the listener must stop reading from its client until OnResume.
  [[nodiscard]] virtual bool Publish(std::vector<PublishRequest> messages) = 0;

  // The reply is the consumer tag, and comes before the consumer's first delivery.
  virtual void Consume(ConsumeRequest request, QueueReply<std::string> reply) = 0;
  // No delivery follows the reply. Unsettled deliveries stay with the channel. An unknown tag
  // succeeds.
  virtual void Cancel(std::string tag, QueueDone done) = 0;
  // Limits the unsettled deliveries; 0 is no limit. Deliveries without acknowledgement and those of
  // Get do not count.
  virtual void SetPrefetch(PrefetchScope scope, uint32_t count) = 0;
  // Stops and restarts deliveries, for channel.flow and for a client that does not read. Deliveries
  // that are in flight from other brokers still arrive.
  virtual void SetPaused(bool paused) = 0;
  virtual void Get(GetRequest request, QueueReply<GetReply> reply) = 0;

  // `done` may be null: an error then goes to OnChannelError. Otherwise it runs when all the
  // settlements are committed, or with the first error.
  virtual void Settle(std::vector<Settlement> settlements, QueueDone done) = 0;
  // Requeues every unsettled delivery of the channel.
  virtual void Recover(QueueDone done) = 0;
  // Recover and Close then return the other deliveries, also later ones, without counting an
  // attempt. If `seen` is not complete, that needs kFeatureLevel13.
  virtual void SetSeen(SeenDeliveries seen) = 0;

  // From now on publishes and settlements are buffered until Commit or Rollback. OnPublished
  // reports committed publishes before the reply to Commit, and never those that were rolled back.
  // If a publish is refused, the commit fails, that partition stores none of the messages, and no
  // settlement takes effect: each delivery is requeued at once or when the channel closes. Without
  // SelectTransactions, Commit and Rollback fail with QUEUE_PRECONDITION_FAILED.
  virtual void SelectTransactions() = 0;
  virtual void Commit(QueueDone done) = 0;
  virtual void Rollback(QueueDone done) = 0;

  // Completes the earlier operations, cancels the consumers and requeues the unsettled deliveries.
  // `done` may be null. No event follows it, and later operations fail with CANCELLED.
  virtual void Close(QueueDone done) = 0;
};

// One client connection, which owns its exclusive queues. It keeps nothing durable.
//
// Threads: the methods of a connection and of its channels may be called from any thread, but one
// at a time. They never block. All replies and events of a connection and its channels come in one
// order, from the connection's shard and never from within a call. They must not block; a listener
// posts them to its own thread in that order. The service holds the event objects until the channel
// or connection has closed. Handles may be destroyed in any order, but before the broker.
class QueueConnection {
 public:
  virtual ~QueueConnection() = default;  // as Close
  virtual std::unique_ptr<QueueChannel> OpenChannel(ChannelOptions options,
                                                    std::shared_ptr<QueueChannelEvents> events) = 0;
  // It covers the unsettled deliveries of all channels, and stays valid after Close.
  [[nodiscard]] virtual std::shared_ptr<DeliveryLease> lease() const = 0;
  // Closes the channels and deletes the exclusive queues. `done` may be null.
  virtual void Close(QueueDone done) = 0;
};

struct ExchangeTraffic {
  uint64_t published = 0;
  uint64_t routed = 0;  // A message counts once for each of its targets.
};

// Thread-safe.
class QueueService {
 public:
  virtual ~QueueService() = default;
  // Connections take the shards in turn, unless their ClientShare has an affinity.
  // Cheap, so a unary gRPC call may use a connection of its own. The deadline and cancellation of
  // `context` are ignored. STARTING and SHUTTING_DOWN as the Gate. All names in the connection's
  // requests are in the virtual host of `context`; UNKNOWN_VIRTUAL_HOST.
  virtual absl::StatusOr<std::unique_ptr<QueueConnection>> Connect(
      RequestContext context, std::shared_ptr<QueueConnectionEvents> events) = 0;
  // The queues that this broker leads, for metrics. They are surveyed every 0.5 to 10 seconds.
  virtual void VisitLedQueues(absl::FunctionRef<void(const state::v1::QueueInfo&)> visit) const = 0;
  // The messages that this broker has dropped since it started.
  [[nodiscard]] virtual queues::DropCounts Drops() const = 0;
  // By the stored name of the exchange.
  [[nodiscard]] virtual std::map<std::string, ExchangeTraffic> Exchanges() const { return {}; }
};

}  // namespace varve::server

#endif  // VARVE_SERVER_API_QUEUE_SERVICE_H_
