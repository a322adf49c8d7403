// ChannelConsumers: the consumers and deliveries of one channel.
#ifndef VARVE_SERVER_QUEUES_SERVICE_CHANNEL_CONSUMERS_H_
#define VARVE_SERVER_QUEUES_SERVICE_CHANNEL_CONSUMERS_H_

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "server/queues/service/credit_planner.h"
#include "server/queues/service/delivery_book.h"

namespace varve::server::queueing {

// What a listing shows of a consumer.
struct ConsumerTerms {
  uint64_t queue_id = 0;
  uint32_t prefetch = 0;
  int32_t priority = 0;
  bool exclusive = false;
};

// Confined to its shard. The methods are those of QueueChannel, and their replies may run
// within the call.
class ChannelConsumers final : public ConsumerSink,
                               public std::enable_shared_from_this<ChannelConsumers> {
 public:
  struct Consumer {
    std::string tag;
    std::string queue;
    uint32_t partition = 0;
    bool no_ack = false;
    bool returns_deliveries = false;  // The client gets no more.
    MemoryPermit memory = {};
    std::optional<int64_t> timeout_ms = std::nullopt;
    ConsumerTerms terms = {};
  };

  explicit ChannelConsumers(ScopeRef scope) : scope_(std::move(scope)) {}

  void Consume(ConsumeRequest request, QueueReply<std::string> reply);
  void Cancel(const std::string& tag, StatusDone done);
  void Get(const GetRequest& request, QueueReply<GetReply> reply);
  void SetPrefetch(PrefetchScope prefetch_scope, uint32_t count);
  void SetPaused(bool paused);
  void SetSeen(const SeenDeliveries& seen);

  DeliveryBook& book() { return book_; }
  [[nodiscard]] const std::map<uint64_t, Consumer>& by_id() const { return consumers_; }
  // Sends what was taken from the book, which frees prefetch. `done` may be null.
  void Settle(std::vector<SettledDelivery> settled, StatusDone done);
  // Puts back what was taken from the book and will not be sent.
  void Unsettle(const std::vector<SettledDelivery>& settled);
  void RequeueAll(StatusDone done);
  // Cancels the consumers and requeues the deliveries. `done` also waits for earlier settlements.
  void Close(StatusDone done);

  // Cancels the consumers whose queues the user may no longer read.
  void Reauthorize();
  // Whether the end of that partition's session takes a consumer or a delivery away.
  [[nodiscard]] bool DependsOn(uint32_t partition) const;

  void OnDelivery(const HeldMessage& held, const pb::QueueDelivery& delivery) override;
  void OnNotice(const pb::QueueConsumerNotice& notice) override;
  void OnCreditReset(uint64_t consumer) override { planner_.OnCreditReset(consumer); }
  void OnEventsEnd() override;

 private:
  absl::Status CheckConsume(const ConsumeRequest& request) const;
  void ConsumeReplies(ConsumeRequest request, QueueReply<std::string> reply);
  void Start(ConsumeRequest request, QueueReply<std::string> reply);
  void Stop(uint64_t consumer, StatusDone done);
  void SendCancel(PartitionSession& session, uint64_t consumer, bool in_two_steps, StatusDone done);
  void Remove(uint64_t consumer);
  GetReply TakeFetched(uint32_t partition, bool no_ack, const pb::QueueReply& reply);
  [[nodiscard]] MonoTime Now() const { return scope_->backend.parts().clock.Now(); }
  [[nodiscard]] DeliveryTimeout TimeoutOf(int64_t ms) const {
    return {ms, Now() + ms * kMillisecond};
  }
  // Gives a delivery back that no client has seen. `counted`: the planner has accepted it.
  void Return(const HeldMessage& held, uint64_t consumer, bool counted);
  void FlushDeliveries();
  void ApplyLimits();
  // Calls Wake at that time or earlier. Wake asks again for what is not due yet.
  void WakeAt(std::optional<MonoTime> time);
  void Wake();
  void GrantCredit();
  void SendCredit();
  // Reserves memory until the next FlushDeliveries, after which the listener counts it.
  bool ReserveDelivery(size_t bytes);
  // Returns the messages to their queue if there is no memory for them.
  bool ReserveFetched(uint32_t partition, const pb::QueueReply& reply);
  // Runs `task` once the delivery that was last refused would fit, or the channel closes.
  void AwaitMemory(Task task);
  // Runs `read` when the consume quota allows it, or when the channel closes.
  void WhenPaid(Task read);

  const ScopeRef scope_;
  std::map<uint64_t, Consumer> consumers_;
  CreditPlanner planner_;
  PrefetchLimits limits_;
  std::optional<MonoTime> wake_at_;
  DeliveryBook book_{*scope_->connection->lease(), scope_->backend.parts().clock};
  std::optional<std::set<uint64_t>> seen_;  // absent: every delivery counts as seen
  pb::QueueSettle::Outcome unseen_outcome_ = pb::QueueSettle::UNSEEN;
  bool paused_ = false;
  bool grant_scheduled_ = false;
  size_t settling_ = 0;  // calls of Settle that are not committed
  Task when_settled_;
  uint64_t window_period_ = 0;  // for DeliveryWindows
  size_t refused_bytes_ = 0;
  bool awaits_memory_ = false;

  // Collected from the events of one packet.
  std::vector<ChannelDelivery> arrived_;
  size_t arrived_bytes_ = 0;
  std::vector<MemoryPermit> arrived_memory_;
  std::vector<SettledDelivery> automatic_;  // settled without the client
  std::vector<uint64_t> returners_;         // the consumer of each Return
};

}  // namespace varve::server::queueing

#endif  // VARVE_SERVER_QUEUES_SERVICE_CHANNEL_CONSUMERS_H_
