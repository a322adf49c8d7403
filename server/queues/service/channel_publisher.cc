#include "server/queues/service/channel_publisher.h"

#include <optional>
#include <utility>

#include "common/base/error.h"
#include "common/base/text.h"
#include "server/api/permission_messages.h"
#include "server/api/rpc_table.h"
#include "server/api/security.h"
#include "server/cluster/catalogue.h"
#include "server/queues/core/message.h"
#include "server/queues/routes/route_core.h"
#include "server/queues/service/move_rights.h"
#include "server/service/batch_intake.h"

namespace varve::server::queueing {
namespace {

absl::Status BrokerPublishLimit() {
  return MakeError(Reason::OVERLOADED, "the broker's memory for unconfirmed publishes is used up");
}

// A name that is too long fails the publish, and is cut here.
queues::DropPlace PlaceOfPublish(const queues::VirtualHost& host, const pb::QueueMessage& message) {
  const bool is_exchange = !message.exchange().empty();
  const std::string& name = is_exchange ? message.exchange() : message.routing_key();
  return {host.Qualify(std::string_view(name).substr(0, routes::kMaxRouteNameBytes)), is_exchange};
}

// The topic would refuse the message too, but a publisher without confirms would never know.
absl::Status CheckTopicTargets(const Catalogue& catalogue, const routes::Targets& targets,
                               const pb::QueuePublish& publish, std::string_view body) {
  for (const std::string& name : targets.topics) {
    const TopicRef topic = catalogue.Find(name);
    if (!topic) continue;
    const size_t own = topic->config.max_batch_bytes;
    const size_t limit = own == 0 ? limits::kDefaultBatchBytes : own;
    if (publish.message().size() > limit)
      return MakeError(Reason::MESSAGE_TOO_LARGE, "the message has ", publish.message().size(),
                       " bytes, and the max.message.bytes of topic ", QuoteText(name), " is ",
                       limit);
    if (!ChecksValues(*topic)) continue;
    if (const absl::Status why = CheckValueFor(*topic, body); !why.ok())
      return MakeError(Reason::INVALID_VALUE, "the message's body is ", MessageOf(why));
  }
  return absl::OkStatus();
}

// Routing has limited the number of keys in BCC, and ignores the values that are left out here.
std::shared_ptr<const pb::QueueHold> HoldOfPublish(const pb::QueueMessage& message) {
  auto hold = std::make_shared<pb::QueueHold>();
  if (const pb::FieldValue* const hidden = queues::FindField(message.headers(), "BCC"))
    for (const pb::FieldValue& key : hidden->array().values())
      if (key.has_text() && key.text().size() <= routes::kMaxRouteNameBytes)
        hold->add_hidden_keys(key.text());
  return hold;
}

absl::Status CheckUserIdProperty(const ChannelScope& scope, const pb::QueueMessage& message) {
  const Identity& identity = scope.connection->identity();
  const Security* security = scope.backend.parts().gate.security();
  // RabbitMQ's default login stands for none.
  if (identity.method == LoginMethod::kAnonymous && message.user_id() == "guest")
    return absl::OkStatus();
  if (!message.has_user_id() || IsExemptFromAcls(security, identity) ||
      (security != nullptr && security->mode() == AuthenticationMode::kOff) ||
      message.user_id() == identity.user ||
      (security != nullptr && security->HasTag(identity, kImpersonatorTag)))
    return absl::OkStatus();
  return MakeError(Reason::INVALID_MESSAGE, "user_id property set to '",
                   EscapeText(message.user_id(), 255), "' but authenticated user was '",
                   identity.user, "'");
}

// Topic permissions also apply to the keys in the headers CC and BCC.
absl::Status AuthorizeRoutingKeys(const ChannelScope& scope, const routes::RouteTable& table,
                                  const pb::QueueMessage& message) {
  const std::string& name = message.exchange();
  if (!routes::NeedsTable(name) || scope.connection->identity().method == LoginMethod::kAnonymous)
    return absl::OkStatus();
  const auto* exchange = table.Find(scope.virtual_host().Qualify(name));
  if (exchange == nullptr || exchange->definition.type() != pb::RouteExchange::TOPIC)
    return absl::OkStatus();
  VARVE_ASSIGN_OR_RETURN(const auto keys, routes::RoutingKeysOf(message));
  for (const std::string_view key : keys)
    VARVE_RETURN_IF_ERROR(scope.connection->AuthorizeRoutingKey(Operation::kWrite, name, key));
  return absl::OkStatus();
}

void CountInExchange(const ChannelScope& scope, const routes::RouteTable& table,
                     const std::string& exchange, const routes::Targets& targets) {
  if (routes::TopicOfExchange(exchange)) return;
  scope.backend.parts().counts.exchanges.Add(
      scope.virtual_host().Qualify(exchange), targets.queues.size() + targets.topics.size(),
      [&table](std::string_view stored) {
        return queues::PlainName(stored).empty() || table.Find(stored) != nullptr;
      });
}

}  // namespace

void ChannelPublisher::Publish(PublishBatch batch, Task dispatched) {
  batch_ = std::move(batch);
  next_ = 0;
  began_ = scope_->backend.parts().clock.Now();
  routes_error_ = absl::OkStatus();
  dispatched_ = std::move(dispatched);
  Continue();
}

void ChannelPublisher::Refuse(const PublishBatch& batch, const absl::Status& why) {
  for (size_t i = 0; i < batch.messages.size(); ++i)
    AddFailure(batch.messages[i].message, why, batch.costs[i]);
}

void ChannelPublisher::Continue() {
  if (!dispatched_ || awaits_routes_) return;
  RouteCache& cache = scope_->backend.routes();
  while (next_ < batch_.messages.size()) {
    if (fan_out_.used_up()) return;
    if (routes::NeedsTable(batch_.messages[next_].message.exchange()) && routes_error_.ok() &&
        !cache.IsCurrent(began_)) {
      awaits_routes_ = true;
      return cache.WhenCurrent([self = shared_from_this()](absl::Status status) {
        self->awaits_routes_ = false;
        self->routes_error_ = std::move(status);
        self->Continue();
      });
    }
    PublishNext();
  }
  batch_ = PublishBatch();
  std::exchange(dispatched_, nullptr)();
}

void ChannelPublisher::PublishNext() {
  const size_t cost = batch_.costs[next_];
  PublishRequest& request = batch_.messages[next_++];
  absl::Status refusal = scope_->refusal();
  refusal.Update(routes_error_);
  if (cost == 0) refusal.Update(BrokerPublishLimit());
  if (!refusal.ok()) return AddFailure(request.message, refusal, cost);
  absl::StatusOr<Prepared> prepared = Prepare(request);
  if (!prepared.ok()) return AddFailure(request.message, prepared.status(), cost);
  const uint64_t number = AddSlot(*prepared, cost, began_);
  scope_->backend.dispatcher().Send(
      std::move(prepared->routed), shared_from_this(),
      [self = shared_from_this(), number](const absl::Status& error, bool stored) {
        self->OnOutcome(number, error, stored);
      });
}

void ChannelPublisher::SendAtOnce(Prepared prepared, StatusDone done) {
  const uint64_t number = AddSlot(prepared, 0, scope_->backend.parts().clock.Now());
  prepared.routed.joined = true;
  scope_->backend.dispatcher().Send(std::move(prepared.routed), shared_from_this(),
                                    [self = shared_from_this(), number, done = std::move(done)](
                                        const absl::Status& error, bool stored) mutable {
                                      self->OnOutcome(number, error, stored);
                                      done(error);
                                    });
}

absl::Status ChannelPublisher::CheckMessage(pb::QueueMessage& message) const {
  if (message.exchange().size() > routes::kMaxRouteNameBytes ||
      message.routing_key().size() > routes::kMaxRouteNameBytes)
    return MakeError(Reason::INVALID_MESSAGE, "an exchange name or routing key may have at most ",
                     routes::kMaxRouteNameBytes, " bytes");
  if (message.reply_to() != kDirectReplyTo) return absl::OkStatus();
  if (scope_->reply_queue.empty())
    return MakeError(Reason::QUEUE_PRECONDITION_FAILED, "fast reply consumer does not exist");
  message.set_reply_to(scope_->reply_queue);
  return absl::OkStatus();
}

// The rights on what an exchange leads to were checked when the binding was made.
absl::Status ChannelPublisher::AuthorizeTargets(const pb::QueueMessage& message,
                                                const routes::Targets& targets) const {
  const std::string& exchange = message.exchange();
  const queues::VirtualHost& host = scope_->virtual_host();
  if (exchange.empty()) {
    for (const routes::QueueTarget& queue : targets.queues)
      VARVE_RETURN_IF_ERROR(
          scope_->connection->AuthorizeSending(exchange, queues::PlainName(queue.name)));
  } else if (routes::TopicOfExchange(exchange)) {
    return CheckTopicOfExchange(scope_->backend.parts().catalogue, exchange, host);
  } else if (scope_->backend.routes().Read()->Find(host.Qualify(exchange))->definition.internal()) {
    return MakeError(Reason::INTERNAL_EXCHANGE, "cannot publish to internal exchange ",
                     queues::NameInMessage(host.Qualify(exchange)));
  } else {
    return CheckNamedTargets(scope_->backend.parts(), scope_->connection->context(), targets);
  }
  return absl::OkStatus();
}

absl::StatusOr<routes::Targets> ChannelPublisher::FindTargets(const pb::QueueMessage& message,
                                                              bool holds) const {
  // AuthorizeTargets relies on finding the exchange that the message was routed with.
  const RouteView table = scope_->backend.routes().Read();
  VARVE_ASSIGN_OR_RETURN(routes::Targets targets,
                         RoutePublish(scope_->backend.parts(), scope_->connection->context(),
                                      *table, scope_->virtual_host(), message, {.holds = holds}));
  VARVE_RETURN_IF_ERROR(AuthorizeTargets(message, targets));
  return targets;
}

void ChannelPublisher::AllowRerouting(const pb::QueueMessage& message,
                                      RoutedMessage& routed) const {
  std::optional<pb::FieldValue> hidden_keys;
  if (const pb::FieldValue* const header = queues::FindField(message.headers(), "BCC"))
    hidden_keys = *header;
  routed.routing_key = message.routing_key();
  routed.reroute = [self = shared_from_this(), holds = routed.hold != nullptr,
                    hidden_keys = std::move(hidden_keys)](
                       const pb::QueuePublish& publish) -> absl::StatusOr<routes::Targets> {
    pb::QueueMessage again;
    again.ParseFromString(publish.message());  // Prepare has serialized it.
    if (hidden_keys) *queues::SetField(again.mutable_headers(), "BCC") = *hidden_keys;
    VARVE_ASSIGN_OR_RETURN(routes::Targets targets, self->FindTargets(again, holds));
    VARVE_RETURN_IF_ERROR(
        CheckTopicTargets(self->scope_->backend.parts().catalogue, targets, publish, again.body()));
    return targets;
  };
}

absl::StatusOr<ChannelPublisher::Prepared> ChannelPublisher::Prepare(
    PublishRequest& request) const {
  if (!request.moved_to.empty()) return PrepareMoved(request);
  pb::QueueMessage& message = request.message;
  VARVE_RETURN_IF_ERROR(CheckMessage(message));
  if (!message.exchange().empty())
    VARVE_RETURN_IF_ERROR(scope_->connection->AuthorizeSending(message.exchange(), std::nullopt));
  // The rights and the targets must come from one version of the table.
  const RouteView table = scope_->backend.routes().Read();
  VARVE_RETURN_IF_ERROR(AuthorizeRoutingKeys(*scope_, *table, message));
  Prepared prepared;
  RoutedMessage& routed = prepared.routed;
  // A message that its present targets would refuse fails now, while the publisher can learn of it.
  VARVE_ASSIGN_OR_RETURN(routed.targets, FindTargets(message, /*holds=*/false));
  std::optional<routes::Targets> until_due;
  if (routes::NeedsTable(message.exchange()) && queues::DelayOf(message).value_or(0) > 0) {
    VARVE_ASSIGN_OR_RETURN(until_due, FindTargets(message, /*holds=*/true));
    routed.hold = HoldOfPublish(message);
  }
  VARVE_RETURN_IF_ERROR(CheckUserIdProperty(*scope_, message));
  if (routed.targets.has_fallback) AllowRerouting(message, routed);
  if (message.has_headers()) queues::EraseField(message.mutable_headers(), "BCC");
  VARVE_ASSIGN_OR_RETURN(routed.publish, queues::MakePublish(message));
  VARVE_RETURN_IF_ERROR(CheckTopicTargets(scope_->backend.parts().catalogue, routed.targets,
                                          routed.publish, message.body()));
  if (until_due) routed.targets = *std::move(until_due);
  routed.hold_ms = routed.publish.delay_ms();
  if (!routed.targets.topics.empty()) routed.routing_key = message.routing_key();
  if (!routed.targets.queues.empty())
    RecordPublisher(scope_->backend.parts(), scope_->connection->context(), &routed.publish);
  CountInExchange(*scope_, *table, message.exchange(), routed.targets);
  prepared.place = PlaceOfPublish(scope_->virtual_host(), message);
  pb::QueueMessage taken = std::move(message);
  if (request.mandatory) prepared.returned = std::make_unique<pb::QueueMessage>(std::move(taken));
  return prepared;
}

absl::StatusOr<ChannelPublisher::Prepared> ChannelPublisher::PrepareMoved(
    const PublishRequest& request) const {
  const ServiceParts& parts = scope_->backend.parts();
  const ClientConnection& connection = *scope_->connection;
  VARVE_RETURN_IF_ERROR(
      connection.Authorize(Operation::kAlter, kClusterResource.kind, kClusterResource.name));
  pb::QueueMessage address;
  address.set_routing_key(request.moved_to);
  Prepared prepared;
  RoutedMessage& routed = prepared.routed;
  VARVE_ASSIGN_OR_RETURN(routed.targets, routes::Route(*scope_->backend.routes().Read(), address,
                                                       {}, scope_->virtual_host()));
  VARVE_RETURN_IF_ERROR(AuthorizeTargets(address, routed.targets));
  VARVE_ASSIGN_OR_RETURN(routed.publish,
                         queues::MakePublish(request.message, queues::PublishOrigin::kBroker));
  routed.publish.set_moved(true);
  RecordPublisher(parts, connection.context(), &routed.publish);
  prepared.place = PlaceOfPublish(scope_->virtual_host(), address);
  return prepared;
}

uint64_t ChannelPublisher::AddSlot(Prepared& prepared, size_t cost, MonoTime began) {
  Slot& slot = slots_.emplace_back();
  slot.outcome.returned = std::move(prepared.returned);
  slot.cost = cost;
  slot.began = began;
  if (const routes::Targets& to = prepared.routed.targets;
      to.queues.size() == 1 && to.topics.empty())
    slot.leader = scope_->backend.session(PartitionOfQueue(to.queues.front().name)).leader();
  slot.place = std::move(prepared.place);
  slot.fan_out_cost = scope_->backend.dispatcher().FanOutCostOf(prepared.routed);
  fan_out_.Add(slot.fan_out_cost);
  return first_slot_ + slots_.size() - 1;
}

// A publisher that does not use confirms would miss a refusal, so this is an error of the channel.
void ChannelPublisher::AddFailure(const pb::QueueMessage& message, const absl::Status& why,
                                  size_t cost) {
  scope_->failed = true;
  scope_->backend.parts().count_drop({queues::DropReason::kPublishRefused,
                                      PlaceOfPublish(scope_->virtual_host(), message), 1,
                                      std::string(MessageOf(why))});
  slots_.push_back({{PublishOutcome::Kind::kFailed, why, nullptr}, cost, 0, true});
  scope_->CountRequest(Rpc::kSendMessages, why, scope_->backend.parts().clock.Now());
  ScheduleReport();
}

void ChannelPublisher::OnOutcome(uint64_t number, const absl::Status& error, bool stored) {
  using Kind = PublishOutcome::Kind;
  Slot& slot = slots_[number - first_slot_];
  slot.decided = true;
  slot.outcome.kind = !error.ok() ? Kind::kRefused : stored ? Kind::kStored : Kind::kUnroutable;
  slot.outcome.error = error;
  scope_->CountRequest(Rpc::kSendMessages, error, slot.began);
  if (slot.outcome.kind != Kind::kUnroutable) slot.outcome.returned.reset();
  fan_out_.Remove(slot.fan_out_cost);
  if (slot.outcome.kind != Kind::kStored && slot.outcome.returned == nullptr) {
    const auto reason =
        error.ok() ? queues::DropReason::kPublishUnroutable : queues::DropReason::kPublishRefused;
    scope_->backend.parts().count_drop({reason, slot.place, 1, std::string(MessageOf(error))});
  }
  // The message may have been stored or not, and the client must find out even without confirms.
  if (!error.ok() && ReasonOf(error) == Reason::QUEUE_SESSION_ENDED)
    scope_->connection->Lose(error);
  ScheduleReport();
}

void ChannelPublisher::ScheduleReport() {
  if (std::exchange(report_scheduled_, true)) return;
  scope_->backend.parts().home.Post([self = shared_from_this()] { self->Report(); });
}

void ChannelPublisher::Report() {
  report_scheduled_ = false;
  // The oldest publish has waited longest, and has held up the confirms of the others.
  if (!slots_.empty() && slots_.front().decided &&
      slots_.front().outcome.kind != PublishOutcome::Kind::kFailed) {
    const Slot& oldest = slots_.front();
    const std::string_view queue =
        oldest.place.is_exchange ? std::string_view() : queues::PlainName(oldest.place.name);
    scope_->ReportIfSlow("publish", queue, oldest.leader, oldest.began);
  }
  std::vector<PublishOutcome> outcomes;
  size_t cost = 0;
  for (; !slots_.empty() && slots_.front().decided; ++first_slot_) {
    outcomes.push_back(std::move(slots_.front().outcome));
    cost += slots_.front().cost;
    slots_.pop_front();
  }
  if (QueueChannelEvents* listener = scope_->listener(); listener != nullptr && !outcomes.empty())
    listener->OnPublished(std::move(outcomes));
  scope_->connection->Release(cost);
  if (slots_.empty() && when_reported_) std::exchange(when_reported_, nullptr)();
  Continue();
}

void ChannelPublisher::WhenReported(Task done) {
  if (slots_.empty()) return done();
  when_reported_ = std::move(done);
}

}  // namespace varve::server::queueing
