// Work queues: QueueClient manages them and sends messages, and QueueConsumer works them off.
// They are the queues that AMQP clients use, and any broker serves any queue.
#ifndef VARVE_QUEUE_H_
#define VARVE_QUEUE_H_

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "varve/api.h"
#include "varve/callbacks.h"
#include "varve/client.h"
#include "varve/output.h"
#include "varve/queue_types.h"
#include "varve/run.h"
#include "varve/status.h"

namespace varve {
namespace client {
class QueueConsumerCore;
}
inline namespace v0 {

// Where messages go: a queue, or an exchange that routes each by its routing_key.
struct QueueTarget {
  static QueueTarget Exchange(std::string name) {
    return {.queue = {}, .exchange = std::move(name)};
  }
  std::string queue;
  std::string exchange = {};
};

struct DeleteQueueOptions {
  bool if_unused = false;  // QUEUE_IN_USE if it has consumers
  bool if_empty = false;   // QUEUE_NOT_EMPTY if it has messages
};

struct DeadLetterSources {
  std::vector<std::string> queues = {};  // that the user may describe; the first 1,000 by name
  uint64_t unlisted = 0;                 // the number of further ones
  bool incomplete = false;               // Some queues could not be asked.
};

struct RedriveOptions {
  std::string target = {};    // empty: the queue in which each message died last
  uint64_t max_messages = 0;  // 0: all that are ready at the start
  bool kept = false;          // Moves the dead letters that the queue keeps, not its messages.
};
struct RedriveResult {
  uint64_t moved = 0;
  uint64_t skipped = 0;  // They stay, because they have no target or their target has no room.
  Status first_skip;
};

// A message that waited in a queue of another AMQP broker.
struct MovedMessage {
  std::string exchange = {};  // where it was published there
  std::string routing_key = {};
  std::string properties = {};  // as in a content header of AMQP 0-9-1: the flags and the list
  std::string body = {};
};

struct ReceiveOptions {
  uint32_t max_messages = 1;                // at most 1,000
  std::chrono::milliseconds wait{0};        // for the first message
  std::chrono::milliseconds lease{30'000};  // from 100 ms to 12 h
};

// Thread-safe. A call blocks for at most request_timeout for each request that it makes, and cannot
// be made from a callback; SendAsync can.
class VARVE_API QueueClient {
 public:
  // Every name in its calls is one of the virtual host, by default "/". If that does not exist,
  // they fail with UNKNOWN_VIRTUAL_HOST, or with UNSUPPORTED_FEATURE at a broker that has none.
  explicit QueueClient(const Client& client);
  QueueClient(const Client& client, std::string virtual_host);

  // A new queue drops no message unless its settings say so. False if an equivalent queue exists.
  // QUEUE_MISMATCH if its settings differ.
  Result<bool> Create(const NewQueue& queue);
  // The queues of the virtual host in order of name, without their bindings. They include the
  // queues amq.delayed.EXCHANGE, in which x-delayed-message exchanges hold their messages.
  Result<std::vector<QueueDescription>> List(const std::string& prefix = {});
  // The same for all virtual hosts: "/" first, and then in order of their names.
  Result<std::vector<QueueDescription>> ListAll(const std::string& prefix = {});
  Result<QueueDescription> Describe(const std::string& queue);
  // Who consumes the queue and who holds its messages, on all brokers. Without a name, every queue.
  Result<QueueConsumerList> Consumers(const std::string& queue = {});
  // The queues whose dead letters can go to this one, and so lose that target if it is deleted.
  Result<DeadLetterSources> ListDeadLetterSources(const std::string& queue);
  // Both return the number of messages removed. Purge leaves unacknowledged messages.
  Result<uint64_t> Delete(const std::string& queue, DeleteQueueOptions options = {});
  Result<uint64_t> Purge(const std::string& queue);
  // The first ready messages, up to 1,000 and about 1 MiB. They stay in the queue.
  Result<std::vector<QueueDelivery>> Peek(const std::string& queue, uint32_t max_messages = 1);
  // The same two for the dead letters that the queue keeps, because no target has taken them.
  Result<uint64_t> PurgeKept(const std::string& queue);
  Result<std::vector<QueueDelivery>> PeekKept(const std::string& queue, uint32_t max_messages = 1);
  // Moves dead letters from `queue` back, each at least once, as far as their target is within its
  // length limit. After an error some may have moved.
  Result<RedriveResult> Redrive(const std::string& queue, const RedriveOptions& options = {});

  // Success means that the message is on the disks of a majority. When a broker fails, the message
  // is sent again through another one and may be enqueued twice, unless it has a message_id and the
  // queue deduplicates.
  Status Send(const std::string& queue, QueueMessage message);
  // Sends up to 10,000 messages and 33 MiB in one request, in order, and returns a status for each.
  Result<std::vector<Status>> Send(const QueueTarget& target, std::vector<QueueMessage> messages);
  // `done` runs once, on the client's thread. A client's calls for one queue, or for one routing
  // key of an exchange, are enqueued in order. Those that overlap share requests, and each has its
  // own result.
  // The destructor of the client's last handle waits for it. Without `done`, failures are logged.
  void SendAsync(const QueueTarget& target, std::vector<QueueMessage> messages,
                 std::function<void(Result<std::vector<Status>>)> done);
  template <MoveOnlyCallback<Result<std::vector<Status>>> F>
  void SendAsync(const QueueTarget& target, std::vector<QueueMessage> messages, F&& done) {
    SendAsync(target, std::move(messages), ShareCallback(std::forward<F>(done)));
  }
  // Like Send, but the messages are stored as they are, and are neither routed, delayed nor
  // deduplicated. It needs the right Alter on the cluster.
  Result<std::vector<Status>> SendMoved(const std::string& queue,
                                        const std::vector<MovedMessage>& messages);
  // After this call, x-expires does not delete the queue until it has had a consumer or a week has
  // passed. It is meant for a queue whose consumers still use another broker.
  Status Keep(const std::string& queue);

  // Leases ready messages; none if the wait is over. Settle each before its lease ends, or it is
  // delivered again. A QueueConsumer is faster and renews its leases by itself.
  Result<std::vector<QueueDelivery>> Receive(const std::string& queue,
                                             const ReceiveOptions& options = {});
  // Settles deliveries of Receive, and returns the first error. UNKNOWN_DELIVERY: a lease has
  // ended. An acknowledgement waits for what the Client has sent, as that of a QueueConsumer does.
  Status Settle(const std::vector<QueueDelivery>& deliveries, const QueueSettlement& settlement);

 private:
  std::shared_ptr<client::ClientCore> core_;
  std::string virtual_host_;
};

struct VARVE_API QueueConsumerOptions {
  std::string queue;
  uint32_t prefetch = 10;  // the most unsettled deliveries; 1 to 10,000
  // The client renews the leases of unsettled deliveries, so a task may take any time. This is how
  // long its messages stay held if the process freezes or its network fails, and how long one may
  // take to arrive. From 1 s to 12 h.
  std::chrono::milliseconds lease{30'000};
  bool exclusive = false;  // The queue may have no other consumer.
  int32_t priority = 0;    // Consumers with a lower one get messages only while this one is full.
  std::string virtual_host = "/";

  [[nodiscard]] Status Validate() const;
};

// What a QueueConsumer has counted since it was created.
struct QueueConsumerStats {
  uint64_t failures = 0;    // calls of Run's handler that have failed
  uint64_t retries = 0;     // calls of that handler for a message that had failed
  uint64_t rejections = 0;  // by Run or by the program
};

// Delivers each message of a queue at least once, shared with the queue's other consumers. When its
// broker fails, it continues at another one. The deliveries that it held then return to the queue,
// and settling them fails with UNKNOWN_DELIVERY.
//
// Like a Consumer's commit, an acknowledgement first waits for the records, queue messages and
// appends that the same Client has been given. If one has failed since Poll returned the delivery,
// and is not exempt (see Consumer), the call releases its deliveries instead and fails with that
// error. In Run, that uses up no attempt. A record that a handler has sent on its own thread or
// through its Output fails only that handler's message, as if the handler had failed.
//
// Thread-safe: several threads may take and settle deliveries. Only SettleAsync may be called from
// a callback of the client.
class VARVE_API QueueConsumer {
 public:
  // Returns when the consumer is registered, or with an error such as UNKNOWN_QUEUE. During an
  // outage it returns the consumer after request_timeout. That keeps trying, and Poll or Run
  // returns such an error later.
  static Result<QueueConsumer> Create(const Client& client, QueueConsumerOptions options);
  QueueConsumer(QueueConsumer&&) noexcept;
  QueueConsumer& operator=(QueueConsumer&&) noexcept;
  ~QueueConsumer();  // as Close

  // Calls `handler(const QueueDelivery&)` for each message, and acknowledges the message when the
  // handler has succeeded and what the client has sent is stored, as described above. After a
  // failure it releases the message, so the queue's back-off, delivery limit and dead letters
  // apply. After a permanent failure it rejects the message. An Outage or a failure during a stop
  // uses up no attempt, and the loop slows down during an outage. It returns OK after Stop, or an
  // error that no retry can cure. Either way the consumer is closed then, unless the options were
  // refused.
  template <class Handler>
  Status Run(Handler&& handler, const QueueRunOptions& options = {}) {
    return RunLoop([&](const QueueDelivery& one) { return client::CallHandler(handler, one); },
                   options);
  }
  // The same with `handler(const QueueDelivery&, Output&)`, whose Output sends through `producer`.
  template <class Handler>
  Status Run(Producer& producer, Handler&& handler, const QueueRunOptions& options = {}) {
    const Status valid = Output::Validate(producer);
    return valid.ok() ? Run(client::WithOutput(producer, handler), options) : valid;
  }
  // Asks Run to end after the running handlers, also if it has not begun yet, and returns at once.
  // A signal handler may call it. A StopScope around the loop has the same effect.
  void Stop() noexcept;
  [[nodiscard]] QueueConsumerStats stats() const;

  // Up to `max_messages` deliveries as soon as there is one, or none when the time is over. A
  // retryable error says that nothing came while the consumer was reconnecting. Any other error is
  // final, such as UNKNOWN_QUEUE after the queue was deleted. Settle every delivery, also after an
  // exception: nothing more comes while `prefetch` are unsettled.
  Result<std::vector<QueueDelivery>> Poll(std::chrono::milliseconds timeout,
                                          size_t max_messages = 1);
  // For event loops, as Reader::ReadyDescriptor.
  Result<int> ReadyDescriptor();

  // These return when the settlement is durable, or after request_timeout.
  Status Acknowledge(const QueueDelivery& delivery);
  // The message is delivered again after `delay`, or else after the queue's back-off.
  Status Release(const QueueDelivery& delivery,
                 std::optional<std::chrono::milliseconds> delay = std::nullopt);
  // The message becomes a dead letter.
  Status Reject(const QueueDelivery& delivery);
  // Settles many in one round trip, and returns the first error.
  Status Settle(const std::vector<QueueDelivery>& deliveries, const QueueSettlement& settlement);
  // The same without waiting. `done` may be empty. It runs once: on the client's thread, or within
  // Close with OUTCOME_UNKNOWN. Settlements that overlap share requests.
  void SettleAsync(const std::vector<QueueDelivery>& deliveries, const QueueSettlement& settlement,
                   std::function<void(const Status&)> done);
  template <MoveOnlyCallback<const Status&> F>
  void SettleAsync(const std::vector<QueueDelivery>& deliveries, const QueueSettlement& settlement,
                   F&& done) {
    SettleAsync(deliveries, settlement, ShareCallback(std::forward<F>(done)));
  }

  // Unsettled deliveries return to the queue, and those that Poll has not returned use up no
  // attempt, as after a crash. Poll fails with CANCELLED afterwards. It first stops a Run and waits
  // for it; in that loop's own handler, it only stops it. It waits up to 3 s for the records that
  // hold an acknowledgement back.
  void Close();

 private:
  explicit QueueConsumer(std::shared_ptr<client::QueueConsumerCore> core);
  Status RunLoop(const std::function<Status(const QueueDelivery&)>& handler,
                 const QueueRunOptions& options);
  std::shared_ptr<client::QueueConsumerCore> core_;
};

}  // namespace v0
}  // namespace varve

#endif  // VARVE_QUEUE_H_
