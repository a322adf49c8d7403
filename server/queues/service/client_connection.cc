#include "server/queues/service/client_connection.h"

#include <algorithm>

#include "common/base/error.h"
#include "common/base/text.h"
#include "server/api/broker_memory.h"
#include "server/api/broker_metrics.h"
#include "server/api/gate.h"
#include "server/api/queue_types/delay_queue.h"
#include "server/api/security.h"
#include "server/cluster/catalogue.h"
#include "server/queues/core/queue_limits.h"
#include "server/queues/routes/route_core.h"
#include "server/service/change_audit.h"

namespace varve::server::queueing {
namespace {

// What the service keeps for a message in flight, besides its bytes.
constexpr size_t kPublishOverheadBytes = 768;

// Batches may wait long for a quota, and must not slow other publishers down meanwhile. Admit
// bounds them.
bool PublishShareIsFull(const BrokerMemory& memory) {
  return memory.publishes.load() >=
         memory.plan.publishes + std::min(memory.throttled.load(), memory.plan.max_publishes / 2);
}

}  // namespace

void ClientConnection::Register(uint64_t id, std::function<void()> on_lost) {
  id_ = id;
  on_lost_ = std::move(on_lost);
}

void ClientConnection::Lose(const absl::Status& why) {
  if (!lost_.ok()) return;
  lost_ = why;
  if (const auto events = std::exchange(events_, nullptr)) events->OnLost(why);
  if (on_lost_) parts_.home.Post(on_lost_);
}

void ClientConnection::CheckVirtualHost() {
  const Security* security = parts_.gate.security();
  if (security != nullptr && security->WasDeleted(virtual_host_))
    Lose(MakeError(Reason::UNKNOWN_VIRTUAL_HOST, "vhost '", virtual_host_.name(), "' is deleted"));
}

PublishBatch ClientConnection::Admit(std::vector<PublishRequest> messages) {
  PublishBatch batch;
  batch.costs.reserve(messages.size());
  BrokerMemory& memory = parts_.gate.memory();
  const bool overloaded = memory.publishes.load() >= memory.plan.max_publishes ||
                          (memory.publishes.load() >= memory.plan.publishes &&
                           publish_throttle_.Pause() >= kMaxThrottle / 2);
  size_t bytes = 0;
  size_t cost = 0;
  for (PublishRequest& request : messages) {
    if (overloaded) request = PublishRequest();
    const size_t size = request.message.ByteSizeLong();
    bytes += size;
    // A mandatory message is kept a second time, for its return.
    batch.costs.push_back(overloaded ? 0
                                     : kPublishOverheadBytes + size * (request.mandatory ? 2 : 1));
    cost += batch.costs.back();
  }
  batch.messages = std::move(messages);
  if (publish_throttle_.rate() != 0) {
    batch.quota_bytes = bytes;
  } else {
    publish_throttle_.Charge(bytes);
  }
  const size_t of_connection = window_bytes_ += cost;
  memory.publishes += cost;
  batch.pauses = batch.quota_bytes > 0 || of_connection >= kConnectionPublishBytes ||
                 PublishShareIsFull(memory);
  if (context_.client) context_.client->publishes += cost;
  return batch;
}

void ClientConnection::NoteBatch(const PublishBatch& batch) {
  if (!batch.pauses) return;
  paused_ = true;
  if (batch.quota_bytes > 0) ++unpaid_batches_;
  ResumeIfDue();
}

void ClientConnection::Release(size_t cost) {
  parts_.gate.memory().publishes -= cost;
  if (context_.client) context_.client->publishes -= cost;
  window_bytes_ -= cost;
  ResumeIfDue();
}

// Batches that wait must not take the memory of other users. While it is short, they go ahead
// until the debt is so large that Admit refuses more.
void ClientConnection::PayForBatch(size_t quota_bytes, size_t cost, Task start) {
  parts_.gate.memory().throttled += cost;
  Task pay = [this, self = shared_from_this(), quota_bytes, cost,
              start = std::move(start)]() mutable {
    parts_.gate.memory().throttled -= cost;
    publish_throttle_.Charge(quota_bytes);
    start();
    const auto resume = [self] {
      --self->unpaid_batches_;
      self->ResumeIfDue();
    };
    publish_throttle_.WhenPaid(parts_.clock, parts_.home, resume,
                               [this] { return events_ == nullptr; });
  };
  publish_throttle_.WhenPaid(parts_.clock, parts_.home, std::move(pay), [this] {
    const BrokerMemory& memory = parts_.gate.memory();
    return memory.publishes.load() >= memory.plan.publishes &&
           publish_throttle_.Pause() < kMaxThrottle;
  });
}

// While the broker is at its limit, each connection has one call of Publish in flight.
void ClientConnection::ResumeIfDue() {
  if (!paused_ || events_ == nullptr) return;
  const BrokerMemory& memory = parts_.gate.memory();
  const size_t most = PublishShareIsFull(memory) ? 0 : kConnectionPublishBytes / 2;
  if (window_bytes_.load() > most || unpaid_batches_ > 0) return;
  paused_ = false;
  events_->OnResume();
}

void ClientConnection::NoteWaitingForDisk(bool begins) {
  const bool changes = begins ? waiting_for_disk_++ == 0 : --waiting_for_disk_ == 0;
  if (!changes || events_ == nullptr) return;
  if (begins) return events_->OnBlocked("low on disk");
  events_->OnUnblocked();
}

absl::Status ClientConnection::Authorize(Operation operation, Resource::Kind kind,
                                         std::string_view name) const {
  return parts_.gate.Authorize(context_, operation, {kind, name});
}

absl::Status ClientConnection::AuthorizeSending(std::string_view exchange,
                                                std::optional<std::string_view> queue) const {
  if (const auto topic = routes::TopicOfExchange(exchange))
    return Authorize(Operation::kWrite, Resource::Kind::kTopic, *topic);
  if (!exchange.empty()) return Authorize(Operation::kWrite, Resource::Kind::kExchange, exchange);
  if (!queue) return Authorize(Operation::kWrite, Resource::Kind::kExchange, "amq.default");
  return Authorize(Operation::kSendByName, Resource::Kind::kQueue,
                   queue->starts_with(kDirectReplyTo) ? kDirectReplyTo : *queue);
}

absl::Status ClientConnection::AuthorizeRoutingKey(Operation operation, std::string_view exchange,
                                                   std::string_view key) const {
  Security* security = parts_.gate.security();
  if (security == nullptr || security->AllowsRoutingKey(context_, operation, exchange, key))
    return absl::OkStatus();
  VARVE_RETURN_IF_ERROR(security->CheckIdentity(context_.identity));
  const std::string what =
      StrCat("routing key ", QuoteText(key), " of ",
             DescribeResource({Resource::Kind::kExchange, exchange, virtual_host_.name()}));
  security->Audit(AuditKind::kDenied, context_, NameOf(operation), what);
  return MakeError(Reason::PERMISSION_DENIED, "a topic permission refuses user ",
                   QuoteText(context_.identity.user), " the right ", NameOf(operation), " on ",
                   what);
}

void ClientConnection::Audit(std::string_view action, const std::string& what,
                             const absl::Status& outcome) const {
  if (!AuditsChanges(parts_.gate)) return;
  const std::string where =
      virtual_host_.is_default() ? "" : ", virtual host " + QuoteText(virtual_host_.name());
  AuditChange(parts_.gate, context_, action, what + where, outcome);
}

bool ClientConnection::MayDescribe(Resource::Kind kind, std::string_view name) const {
  return parts_.gate.Allows(context_, Operation::kDescribe, {kind, name});
}

bool ClientConnection::MayDescribeStored(Resource::Kind kind, std::string_view stored) const {
  const Security* security = parts_.gate.security();
  if (security != nullptr && security->WasDeleted(queues::VirtualHost::Of(stored))) return false;
  const std::string_view host = queues::VirtualHostNameOf(stored);
  if (kind == Resource::Kind::kQueue && queues::IsDelayQueue(stored))
    return parts_.gate.Allows(
        context_, Operation::kDescribe,
        {Resource::Kind::kExchange, queues::ExchangeOfDelayQueue(stored), host});
  return parts_.gate.Allows(context_, Operation::kDescribe,
                            {kind, queues::PlainName(stored), host});
}

absl::Status ChannelScope::refusal() const {
  if (!connection->lost().ok()) return connection->lost();
  if (failed && options.stop_after_error)
    return MakeError(Reason::CANCELLED, "an earlier operation of the channel has failed");
  return absl::OkStatus();
}

void ChannelScope::CountRequest(Rpc rpc, const absl::Status& status, MonoTime began) const {
  if (!options.counts_requests) return;
  const ServiceParts& parts = backend.parts();
  parts.gate.metrics().CountRequest(rpc, status, parts.clock.Now() - began);
}

void ChannelScope::ReportIfSlow(std::string_view request, std::string_view queue, NodeId leader,
                                MonoTime began) const {
  SlowRequests& slow = backend.parts().gate.slow_requests();
  const Nanos duration = backend.parts().clock.Now() - began;
  if (!slow.IsSlow(duration)) return;
  SlowRequest report{.name = request, .broker = leader};
  if (!queue.empty())
    report.subject = {EventSubject::Kind::kQueue, std::string(queue),
                      std::string(virtual_host().name())};
  slow.ReportCommit(Requester(connection->context()), std::move(report), duration);
}

pb::QueueCommand ChannelScope::CommandFor(const std::string& queue) const {
  pb::QueueCommand command;
  command.set_queue(virtual_host().Qualify(queue));
  command.set_connection(connection->id());
  return command;
}

absl::Status ChannelScope::AdmitQueue(Operation operation, std::string_view queue) const {
  if (queue.empty()) return UnknownQueue(virtual_host().Qualify(queue));
  // A delay queue is a part of its exchange.
  if (const std::string_view exchange = queues::ExchangeOfDelayQueue(queue);
      queue.starts_with(queues::kDelayQueuePrefix) &&
      exchange.size() <= routes::kMaxRouteNameBytes) {
    if (operation != Operation::kDescribe && operation != Operation::kDelete &&
        operation != Operation::kCreate)
      return MakeError(
          Reason::RESERVED_NAME, "queue ", QuoteText(queue),
          " holds the delayed messages of an exchange, and can only be described or deleted");
    return connection->Authorize(operation, Resource::Kind::kExchange, exchange);
  }
  if (queue.size() > queues::kMaxQueueNameBytes)
    return MakeError(Reason::INVALID_QUEUE_NAME, "the queue name has ", queue.size(),
                     " bytes; the limit is ", queues::kMaxQueueNameBytes);
  return connection->Authorize(operation, Resource::Kind::kQueue, queue);
}

absl::Status CheckTopicOfExchange(const Catalogue& catalogue, std::string_view exchange,
                                  const queues::VirtualHost& host) {
  const auto topic = routes::TopicOfExchange(exchange);
  if (!topic || (!IsInternalTopic(*topic) && catalogue.Find(*topic))) return absl::OkStatus();
  return MakeError(Reason::UNKNOWN_TOPIC,
                   MessageOf(routes::UnknownExchange(host.Qualify(exchange))),
                   ": the topic does not exist");
}

absl::StatusOr<ChannelDelivery> ToChannelDelivery(const pb::QueueDelivery& delivery) {
  ChannelDelivery out;
  if (!out.message.ParseFromString(delivery.message()))
    return MakeError(Reason::INVALID_MESSAGE, "stored message ", delivery.id(), " does not parse");
  out.earlier_deliveries = delivery.earlier_deliveries();
  out.uncounted_deliveries = delivery.uncounted_deliveries();
  out.fate = delivery.fate();
  out.number = delivery.id();
  out.enqueued_ms = delivery.enqueued_ms();
  if (out.earlier_deliveries > 0)
    queues::SetField(out.message.mutable_headers(), "x-delivery-count")
        ->set_integer(out.earlier_deliveries);
  return out;
}

}  // namespace varve::server::queueing
