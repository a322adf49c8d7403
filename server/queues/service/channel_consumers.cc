#include "server/queues/service/channel_consumers.h"

#include <algorithm>

#include "common/base/error.h"
#include "common/base/text.h"
#include "server/api/feature_level.h"
#include "server/cluster/catalogue.h"
#include "server/queues/core/queue_limits.h"

namespace varve::server::queueing {
namespace {

// What this broker and the leader keep for a consumer.
constexpr size_t kQueueConsumerBytes = limits::kKiB;
constexpr Nanos kDeliveryMemoryRetry = 100 * kMillisecond;
// A timer cannot be cancelled, so none outlives its channel for longer than this.
constexpr Nanos kLongestWakeTimer = 10 * kSecond;

// The name under which reading a queue is authorised.
std::string_view ReadRightOf(std::string_view queue) {
  return queue.starts_with(kDirectReplyTo) ? kDirectReplyTo : queue;
}

}  // namespace

absl::Status ChannelConsumers::CheckConsume(const ConsumeRequest& request) const {
  VARVE_RETURN_IF_ERROR(scope_->AdmitQueue(Operation::kRead, request.queue));
  for (const auto& [id, consumer] : consumers_)
    if (consumer.tag == request.tag)
      return MakeError(Reason::CONSUMER_TAG_IN_USE, "attempt to reuse consumer tag '",
                       EscapeText(request.tag, 255), "'");
  if (consumers_.size() >= kMaxConsumersPerChannel)
    return MakeError(Reason::QUEUE_LIMIT, "the channel has ", kMaxConsumersPerChannel,
                     " consumers already");
  return absl::OkStatus();
}

void ChannelConsumers::Consume(ConsumeRequest request, QueueReply<std::string> reply) {
  if (request.tag.empty()) request.tag = scope_->backend.NewName("amq.ctag-");
  if (absl::Status refusal = CheckConsume(request); !refusal.ok()) return reply(refusal);
  limits_.OnConsume();
  ApplyLimits();
  if (request.queue == kDirectReplyTo) return ConsumeReplies(std::move(request), std::move(reply));
  Start(std::move(request), std::move(reply));
}

void ChannelConsumers::ConsumeReplies(ConsumeRequest request, QueueReply<std::string> reply) {
  if (!request.no_ack)
    return reply(MakeError(Reason::QUEUE_PRECONDITION_FAILED, "reply consumer cannot acknowledge"));
  if (!scope_->reply_queue.empty())
    return reply(MakeError(Reason::QUEUE_PRECONDITION_FAILED, "reply consumer already set"));
  request.queue = scope_->backend.NewName(StrCat(kDirectReplyTo, "."));
  pb::QueueCommand command = scope_->CommandFor(request.queue);
  pb::QueueDefinition& definition = *command.mutable_declare()->mutable_definition();
  definition.set_name(command.queue());
  definition.set_exclusive(true);
  definition.set_auto_delete(true);
  PartitionSession& session = scope_->SessionOf(request.queue);
  scope_->connection->exclusive_partitions().set(session.partition());
  session.Submit(std::move(command),
                 [self = shared_from_this(), request = std::move(request),
                  reply = std::move(reply)](const absl::Status& status, pb::QueueReply&) mutable {
                   if (!status.ok()) return reply(status);
                   self->scope_->reply_queue = request.queue;
                   self->Start(std::move(request), std::move(reply));
                 });
}

void ChannelConsumers::Start(ConsumeRequest request, QueueReply<std::string> reply) {
  auto reserved = scope_->connection->Reserve(MemoryUse::kStreams, kQueueConsumerBytes);
  if (!reserved.ok()) return reply(reserved.status());
  const uint64_t id = scope_->backend.NewId();
  pb::QueueCommand command = scope_->CommandFor(request.queue);
  command.mutable_consume()->set_consumer(id);
  command.mutable_consume()->set_exclusive(request.exclusive);
  command.mutable_consume()->set_priority(request.priority);
  PartitionSession& session = scope_->SessionOf(request.queue);
  session.Submit(
      std::move(command), [self = shared_from_this(), &session, id, memory = *std::move(reserved),
                           request = std::move(request), reply = std::move(reply)](
                              const absl::Status& status, pb::QueueReply& got) mutable {
        if (!status.ok()) return reply(status);
        self->consumers_[id] = {request.tag, request.queue, session.partition(), request.no_ack};
        self->consumers_[id].memory = std::move(memory);
        self->consumers_[id].timeout_ms = request.timeout_ms;
        self->planner_.Add(id, self->limits_.per_consumer(), !request.no_ack);
        self->consumers_[id].terms = {got.queue_id(), self->limits_.per_consumer(),
                                      request.priority, request.exclusive};
        session.AddConsumer(id, self);
        self->GrantCredit();
        reply(request.tag);
      });
}

void ChannelConsumers::Cancel(const std::string& tag, StatusDone done) {
  for (const auto& [id, consumer] : consumers_)
    if (consumer.tag == tag) return Stop(id, std::move(done));
  done(absl::OkStatus());
}

void ChannelConsumers::Stop(uint64_t consumer, StatusDone done) {
  planner_.Stop(consumer);
  SendCancel(scope_->backend.session(consumers_.at(consumer).partition), consumer,
             /*in_two_steps=*/true, std::move(done));
}

// By the first reply, every delivery has arrived, and those that go back are ahead of the second.
void ChannelConsumers::SendCancel(PartitionSession& session, uint64_t consumer, bool in_two_steps,
                                  StatusDone done) {
  pb::QueueCommand command;
  command.mutable_cancel()->set_consumer(consumer);
  command.mutable_cancel()->set_in_two_steps(in_two_steps);
  session.Submit(std::move(command),
                 [self = shared_from_this(), &session, consumer, done = std::move(done)](
                     const absl::Status& status, pb::QueueReply& got) mutable {
                   if (got.more())
                     return self->SendCancel(session, consumer, false, std::move(done));
                   self->Remove(consumer);
                   if (done) done(status);
                 });
}

void ChannelConsumers::Remove(uint64_t consumer) {
  const auto removed = consumers_.extract(consumer);
  if (!removed) return;
  if (removed.mapped().queue == scope_->reply_queue) scope_->reply_queue.clear();
  planner_.Remove(consumer);
  scope_->backend.session(removed.mapped().partition).RemoveConsumer(consumer);
  GrantCredit();
}

void ChannelConsumers::Get(const GetRequest& request, QueueReply<GetReply> reply) {
  if (absl::Status refusal = scope_->AdmitQueue(Operation::kRead, request.queue); !refusal.ok())
    return reply(refusal);
  pb::QueueCommand command = scope_->CommandFor(request.queue);
  command.mutable_get()->set_max_messages(
      std::min<uint32_t>(request.max_messages, queues::kMaxGetMessages));
  const uint32_t partition = PartitionOfQueue(command.queue());
  auto finish = [self = shared_from_this(), partition, request, reply = std::move(reply)](
                    const absl::Status& status, pb::QueueReply& got) mutable {
    if (!status.ok()) return reply(status);
    if (self->ReserveFetched(partition, got))
      return reply(self->TakeFetched(partition, request.no_ack, got));
    self->AwaitMemory([self, request, later = std::move(reply)]() mutable {
      if (self->scope_->closing || !self->scope_->refusal().ok()) return later(GetReply());
      self->Get(request, std::move(later));
    });
  };
  Task submit = [scope = scope_, partition, queue = request.queue, command = std::move(command),
                 finish = std::move(finish)]() mutable {
    // The client may have left while it waited, and must then take no message.
    if (pb::QueueReply none; scope->closing && scope->connection->delivery_throttle().Pause() > 0)
      return finish(absl::OkStatus(), none);
    PartitionSession& session = scope->backend.session(partition);
    auto timed = [scope, queue = std::move(queue), leader = session.leader(),
                  began = scope->backend.parts().clock.Now(), finish = std::move(finish)](
                     const absl::Status& status, pb::QueueReply& got) mutable {
      scope->ReportIfSlow("get", queue, leader, began);
      finish(status, got);
    };
    session.Submit(std::move(command), std::move(timed));
  };
  WhenPaid(std::move(submit));
}

void ChannelConsumers::WhenPaid(Task read) {
  const ServiceParts& parts = scope_->backend.parts();
  scope_->connection->delivery_throttle().WhenPaid(parts.clock, parts.home, std::move(read),
                                                   [scope = scope_] { return scope->closing; });
}

bool ChannelConsumers::ReserveDelivery(size_t bytes) {
  if (bytes <= limits::kUncountedCallBytes) return true;
  absl::StatusOr<MemoryPermit> memory = scope_->connection->Reserve(MemoryUse::kReplies, bytes);
  if (!memory.ok()) {
    refused_bytes_ = bytes;
    return false;
  }
  arrived_memory_.push_back(*std::move(memory));
  return true;
}

bool ChannelConsumers::ReserveFetched(uint32_t partition, const pb::QueueReply& reply) {
  if (ReserveDelivery(reply.ByteSizeLong())) return true;
  for (const pb::QueueDelivery& delivery : reply.deliveries())
    automatic_.push_back({0,
                          scope_->backend.session(partition).Hold(reply.queue_id(), delivery.id()),
                          0, pb::QueueSettle::UNSEEN});
  FlushDeliveries();
  return false;
}

void ChannelConsumers::AwaitMemory(Task task) {
  const ServiceParts& parts = scope_->backend.parts();
  parts.home.RunAt(parts.clock.Now() + kDeliveryMemoryRetry, [self = shared_from_this(),
                                                              task = std::move(task)]() mutable {
    const ChannelScope& scope = *self->scope_;
    const bool fits = scope.connection->Reserve(MemoryUse::kReplies, self->refused_bytes_).ok();
    if (fits || scope.closing || !scope.refusal().ok()) return task();
    self->AwaitMemory(std::move(task));
  });
}

GetReply ChannelConsumers::TakeFetched(uint32_t partition, bool no_ack,
                                       const pb::QueueReply& reply) {
  GetReply out;
  out.remaining = reply.messages();
  for (const pb::QueueDelivery& delivery : reply.deliveries()) {
    const HeldMessage held =
        scope_->backend.session(partition).Hold(reply.queue_id(), delivery.id());
    absl::StatusOr<ChannelDelivery> parsed = ToChannelDelivery(delivery);
    if (!parsed.ok() || scope_->listener() == nullptr) {
      automatic_.push_back(
          {0, held, 0, parsed.ok() ? pb::QueueSettle::UNSEEN : pb::QueueSettle::REJECT});
      continue;
    }
    parsed->tag = book_.NextTag();
    arrived_bytes_ += delivery.message().size();
    if (no_ack) {
      automatic_.push_back({parsed->tag, held});
    } else {
      book_.Add(parsed->tag, held, 0, TimeoutOf(delivery.timeout_ms()));
    }
    out.deliveries.push_back(*std::move(parsed));
  }
  FlushDeliveries();
  return out;
}

void ChannelConsumers::SetPrefetch(PrefetchScope prefetch_scope, uint32_t count) {
  limits_.Set(prefetch_scope, count, !consumers_.empty(), Now());
  ApplyLimits();
}

void ChannelConsumers::ApplyLimits() {
  const MonoTime now = Now();
  planner_.SetSharedLimit(limits_.Shared(now));
  WakeAt(limits_.NextChange(now));
  GrantCredit();
}

void ChannelConsumers::WakeAt(std::optional<MonoTime> time) {
  if (!time || (wake_at_ && *wake_at_ <= *time)) return;
  wake_at_ = std::min(*time, Now() + kLongestWakeTimer);
  scope_->backend.parts().home.RunAt(*wake_at_, [weak = weak_from_this(), at = *wake_at_] {
    if (const auto self = weak.lock(); self && self->wake_at_ == at) self->Wake();
  });
}

void ChannelConsumers::Wake() {
  wake_at_.reset();
  QueueChannelEvents* const listener = scope_->listener();
  if (listener == nullptr || scope_->closing) return;
  if (const absl::Status late = book_.CheckTimeouts(Now()); !late.ok())
    return listener->OnChannelError(late);
  WakeAt(book_.next_timeout());
  ApplyLimits();
}

void ChannelConsumers::SetPaused(bool paused) {
  paused_ = paused;
  GrantCredit();
}

// One plan covers all the settlements and deliveries of this turn of the shard.
void ChannelConsumers::GrantCredit() {
  if (consumers_.empty() || std::exchange(grant_scheduled_, true)) return;
  Task grant = [self = shared_from_this()] {
    self->grant_scheduled_ = false;
    if (self->paused_ || self->scope_->closing || !self->scope_->refusal().ok()) return;
    self->SendCredit();
  };
  scope_->backend.parts().home.Post(
      [self = shared_from_this(), grant = std::move(grant)]() mutable {
        self->WhenPaid(std::move(grant));
      });
}

void ChannelConsumers::SendCredit() {
  if (awaits_memory_) return;
  const ServiceParts& parts = scope_->backend.parts();
  size_t window = parts.counts.delivery_windows.Next(
      parts.clock.Now(), parts.gate.memory_limit(MemoryUse::kReplies) / 4, &window_period_);
  // Credit cannot be taken back, so under a quota each channel gets only a little at a time.
  if (const uint64_t quota = scope_->connection->delivery_throttle().rate(); quota != 0)
    window = std::min<size_t>(window, quota / 10);
  for (pb::QueueCredit& credit : planner_.Plan(Now(), window)) {
    const uint32_t partition = consumers_.at(credit.consumer()).partition;
    scope_->backend.session(partition).Grant(std::move(credit));
  }
  WakeAt(planner_.next_plan());
}

void ChannelConsumers::OnDelivery(const HeldMessage& held, const pb::QueueDelivery& delivery) {
  const uint64_t id = delivery.consumer();
  const Consumer& consumer = consumers_.at(id);
  if (consumer.returns_deliveries || scope_->closing || !scope_->refusal().ok())
    return automatic_.push_back({0, held, 0, pb::QueueSettle::UNSEEN});
  if (!planner_.OnDelivery(id, delivery.message().size())) return Return(held, id, false);
  // The last message of a window may have any size.
  if (planner_.Spent(id) && !ReserveDelivery(delivery.message().size())) {
    if (!std::exchange(awaits_memory_, true))
      AwaitMemory([this] {
        awaits_memory_ = false;
        GrantCredit();
      });
    return Return(held, id, !consumer.no_ack);
  }
  absl::StatusOr<ChannelDelivery> parsed = ToChannelDelivery(delivery);
  if (!parsed.ok())
    return automatic_.push_back({0, held, consumer.no_ack ? 0 : id, pb::QueueSettle::REJECT});
  // Other connections may have used up the quota since the credit was granted.
  const Throttle& throttle = scope_->connection->delivery_throttle();
  if (planner_.Spent(id) && throttle.Pause() > 0) return Return(held, id, !consumer.no_ack);
  parsed->tag = book_.NextTag();
  parsed->consumer = consumer.tag;
  if (consumer.no_ack) {
    automatic_.push_back({parsed->tag, held});
  } else {
    book_.Add(parsed->tag, held, id,
              TimeoutOf(consumer.timeout_ms.value_or(delivery.timeout_ms())));
  }
  arrived_bytes_ += delivery.message().size();
  if (planner_.Spent(id)) throttle.Charge(std::exchange(arrived_bytes_, 0));
  arrived_.push_back(*std::move(parsed));
}

void ChannelConsumers::Return(const HeldMessage& held, uint64_t consumer, bool counted) {
  planner_.BeginReturn(consumer);
  returners_.push_back(consumer);
  automatic_.push_back({0, held, counted ? consumer : 0, pb::QueueSettle::UNSEEN});
}

void ChannelConsumers::OnNotice(const pb::QueueConsumerNotice& notice) {
  if (notice.kind() != pb::QueueConsumerNotice::CANCELLED) return planner_.OnNotice(notice);
  FlushDeliveries();
  const Consumer& consumer = consumers_.at(notice.consumer());
  if (QueueChannelEvents* listener = scope_->listener(); listener && !consumer.returns_deliveries)
    listener->OnConsumerCancelled(consumer.tag,
                                  UnknownQueue(scope_->virtual_host().Qualify(consumer.queue)));
  Remove(notice.consumer());
}

void ChannelConsumers::OnEventsEnd() {
  FlushDeliveries();
  GrantCredit();
}

void ChannelConsumers::FlushDeliveries() {
  if (arrived_bytes_ > 0)
    scope_->connection->delivery_throttle().Charge(std::exchange(arrived_bytes_, 0));
  std::vector<ChannelDelivery> deliveries = std::exchange(arrived_, {});
  if (QueueChannelEvents* listener = scope_->listener(); listener && !deliveries.empty())
    listener->OnDeliveries(std::move(deliveries));
  arrived_memory_.clear();
  WakeAt(book_.next_timeout());
  if (automatic_.empty()) return;
  if (returners_.empty()) return Settle(std::exchange(automatic_, {}), nullptr);
  // The event that confirms the returns may have deliveries that were made before them.
  Task end = [self = shared_from_this(), returners = std::exchange(returners_, {})] {
    for (const uint64_t consumer : returners) self->planner_.EndReturn(consumer);
    self->GrantCredit();
  };
  Settle(std::exchange(automatic_, {}),
         [home = scope_->backend.parts().home, end = std::move(end)](const absl::Status&) mutable {
           home.Post(std::move(end));
         });
}

void ChannelConsumers::Settle(std::vector<SettledDelivery> settled, StatusDone done) {
  for (SettledDelivery& one : settled) {
    if (one.consumer != 0) planner_.OnSettled(one.consumer);
    // A job that crashes its worker at once would never count without the mark that is stored.
    if (one.outcome == pb::QueueSettle::UNCOUNTED &&
        scope_->backend.parts().catalogue.feature_level() < kFeatureLevel13)
      one.outcome = one.delay_ms ? pb::QueueSettle::UNSEEN : pb::QueueSettle::REQUEUE;
  }
  // This comes first, so that the credit is there when the session sends the settlements.
  GrantCredit();
  ++settling_;
  // Close waits for the settlements. Its cancel of a consumer ends their wait at the leader.
  const bool may_wait = !done && !consumers_.empty();
  SendSettlements(scope_->backend, std::move(settled), may_wait,
                  [self = shared_from_this(), done = std::move(done)](absl::Status status) mutable {
                    if (done) done(std::move(status));
                    if (--self->settling_ == 0 && self->when_settled_)
                      std::exchange(self->when_settled_, nullptr)();
                  });
}

void ChannelConsumers::Unsettle(const std::vector<SettledDelivery>& settled) {
  for (const SettledDelivery& one : settled)
    book_.Add(one.tag, one.held, one.consumer, one.timeout);
  WakeAt(book_.next_timeout());
}

void ChannelConsumers::SetSeen(const SeenDeliveries& seen) {
  seen_.emplace(seen.tags.begin(), seen.tags.end());
  unseen_outcome_ = seen.complete ? pb::QueueSettle::UNSEEN : pb::QueueSettle::UNCOUNTED;
}

// Messages that keep coming back line up in the order of their return. If a worker has crashed, its
// oldest delivery is the likely cause, so that one goes behind those that were prefetched with it.
void ChannelConsumers::RequeueAll(StatusDone done) {
  std::vector<SettledDelivery> all;
  book_.Take({.kind = Settlement::Kind::kRequeue, .multiple = true}, &all).IgnoreError();
  for (SettledDelivery& one : all)
    if (seen_ && !seen_->contains(one.tag)) one.outcome = unseen_outcome_;
  // It stays in the first command to its queue, so no other message becomes ready before it.
  const auto end = all.begin() + std::min<ptrdiff_t>(std::ssize(all), queues::kMaxSettleIds);
  if (!all.empty()) std::rotate(all.begin(), all.begin() + 1, end);
  Settle(std::move(all), std::move(done));
}

void ChannelConsumers::Close(StatusDone done) {
  const Join cancelled(
      [self = shared_from_this(), done = std::move(done)](absl::Status status) mutable {
        if (self->settling_ == 0) return done(std::move(status));
        self->when_settled_ = [done = std::move(done), status = std::move(status)]() mutable {
          done(std::move(status));
        };
      });
  for (auto& [id, consumer] : consumers_) {
    consumer.returns_deliveries = true;
    Stop(id, cancelled.Add());
  }
  RequeueAll(nullptr);
  cancelled.Seal();
}

void ChannelConsumers::Reauthorize() {
  for (auto& [id, consumer] : consumers_) {
    if (consumer.returns_deliveries) continue;
    const absl::Status right = scope_->AdmitQueue(Operation::kRead, ReadRightOf(consumer.queue));
    if (right.ok()) continue;
    consumer.returns_deliveries = true;
    if (QueueChannelEvents* listener = scope_->listener())
      listener->OnConsumerCancelled(consumer.tag, right);
    Stop(id, nullptr);
  }
}

bool ChannelConsumers::DependsOn(uint32_t partition) const {
  return book_.HoldsFrom(partition) ||
         std::ranges::any_of(consumers_, [partition](const auto& entry) {
           return entry.second.partition == partition;
         });
}

}  // namespace varve::server::queueing
