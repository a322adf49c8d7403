#include "server/listeners/amqp/channel.h"

#include <utility>

#include "common/base/error.h"
#include "server/listeners/amqp/content.h"

namespace varve::server::amqp {
namespace {

// What a held frame costs beyond its payload.
constexpr size_t kHeldFrameOverhead = 64;

Failure NotTransactional() {
  return {ReplyCode::kPreconditionFailed, "channel is not transactional"};
}

}  // namespace

// Carries the service's events and replies to the channel's thread, and drops them once the
// channel is gone. Thread-safe.
class Channel::Events final : public QueueChannelEvents {
 public:
  Events(const ChannelHost& host, std::weak_ptr<Channel> channel)
      : executor_(host.executor), charge_(host.charge_output), channel_(std::move(channel)) {}

  [[nodiscard]] MemoryPermit Charge(const std::vector<ChannelDelivery>& deliveries) const {
    size_t bytes = 0;
    for (const ChannelDelivery& delivery : deliveries) bytes += delivery.message.body().size();
    return charge_(bytes);
  }

  void Post(absl::AnyInvocable<void(Channel&)> handle) {
    executor_->Post([weak = channel_, handle = std::move(handle)]() mutable {
      const std::shared_ptr<Channel> channel = weak.lock();
      if (channel == nullptr || channel->service_ == nullptr) return;
      handle(*channel);
      channel->host_.touched.insert(channel->number_);
      channel->host_.after_event();
    });
  }

  void OnDeliveries(std::vector<ChannelDelivery> deliveries) override {
    MemoryPermit charged = Charge(deliveries);
    Post([batch = std::move(deliveries), memory = std::move(charged)](Channel& channel) mutable {
      channel.OnDeliveries(batch);
    });
  }
  void OnPublished(std::vector<PublishOutcome> outcomes) override {
    Post([batch = std::move(outcomes)](Channel& channel) mutable {
      channel.host_.flow.ClearOverflow();
      if (MaybeFailure failure = channel.reporter_.Report(batch)) channel.Fail(*std::move(failure));
    });
  }
  void OnConsumerCancelled(const std::string& tag, const absl::Status& /*why*/) override {
    Post([tag](Channel& channel) {
      if (channel.host_.client.takes_cancel) channel.Send(BasicCancel{{}, tag, true});
    });
  }
  void OnChannelError(const absl::Status& why) override {
    Post([why](Channel& channel) { channel.Fail(FailureOf(why, BasicAck::kId)); });
  }

 private:
  const std::shared_ptr<Executor> executor_;
  const std::function<MemoryPermit(size_t)> charge_;
  const std::weak_ptr<Channel> channel_;
};

Channel::Channel(ChannelHost& host, uint16_t number)
    : host_(host),
      number_(number),
      queue_methods_(*this),
      assembler_(host.flow, host.max_body_bytes),
      reporter_(host.writer, number) {
  ++host_.metrics.channels;
}

Channel::~Channel() {
  --host_.metrics.channels;
  if (getting_) host_.flow.EndGet();
  while (!backlog_.empty()) PopBacklog();
}

void Channel::Open(QueueConnection& connection, MemoryPermit memory) {
  memory_ = std::move(memory);
  events_ = std::make_shared<Events>(host_, weak_from_this());
  service_ = connection.OpenChannel(
      {.stop_after_error = true, .number = number_, .counts_requests = true}, events_);
  if (host_.flow.deliveries_paused()) SetPaused(true);
  Send(ChannelOpenOk{});
}

void Channel::SetPaused(bool paused) {
  if (state_ == State::kOpen) service_->SetPaused(paused);
}

void Channel::Receive(const Frame& frame) {
  host_.touched.insert(number_);
  if (backlog_.empty() && MayHandle(frame)) return Handle(frame);
  host_.flow.AddBacklog(frame.payload.size() + kHeldFrameOverhead);
  backlog_.push_back({frame.type, std::string(frame.payload)});
}

void Channel::Resume() {
  while (!backlog_.empty() && !host_.failure) {
    const Frame frame{backlog_.front().type, number_, backlog_.front().payload};
    if (!MayHandle(frame)) break;
    Handle(frame);
    PopBacklog();
  }
  Submit();
  // No event of this channel will announce that flow control lets it go on.
  if (!backlog_.empty() && !awaiting_) host_.touched.insert(number_);
}

void Channel::PopBacklog() {
  host_.flow.RemoveBacklog(backlog_.front().payload.size() + kHeldFrameOverhead);
  backlog_.pop_front();
}

bool Channel::MayHandle(const Frame& frame) const {
  if (state_ != State::kOpen) return true;
  if (awaiting_) return false;
  if (frame.type == FrameType::kHeader) return true;
  return assembler_.active() || host_.flow.MayStartMethod();
}

void Channel::Handle(const Frame& frame) {
  if (state_ == State::kFailed) return HandleAfterFailure(frame);
  if (state_ != State::kOpen) return;
  const bool is_method = frame.type == FrameType::kMethod && !assembler_.active();
  MaybeFailure failure = is_method ? HandleMethod(frame.payload) : HandleContent(frame);
  if (!failure) return;
  failure->method = method_;
  // A well-formed method fails in its turn. A violation of the protocol waits for nothing.
  if (failure->closes_connection() && failure->code != ReplyCode::kNotImplemented)
    return Fail(*std::move(failure));
  InOrder([this, why = *std::move(failure)] { Fail(why); });
}

// The service answers an empty list of settlements as soon as it has run the earlier operations.
void Channel::InOrder(std::function<void()> then) {
  if (!unchecked_) return then();
  Service().Settle({}, AwaitDone(std::move(then)));
}

MaybeFailure Channel::HandleMethod(std::string_view payload) {
  method_ = MethodIdOf(payload);
  switch (method_) {
#define VARVE_DISPATCH_TO(handler, Name)                                 \
  case Name::kId: {                                                      \
    Name method;                                                         \
    if (!DecodeMethod(payload, method)) return MalformedMethod(method_); \
    return (handler).On(method);                                         \
  }
#define VARVE_DISPATCH_TO_SELF(Name) VARVE_DISPATCH_TO(*this, Name)
#define VARVE_DISPATCH_TO_QUEUES(Name) VARVE_DISPATCH_TO(queue_methods_, Name)
    VARVE_AMQP_CHANNEL_METHODS(VARVE_DISPATCH_TO_SELF)
    VARVE_AMQP_QUEUE_METHODS(VARVE_DISPATCH_TO_QUEUES)
#undef VARVE_DISPATCH_TO_QUEUES
#undef VARVE_DISPATCH_TO_SELF
#undef VARVE_DISPATCH_TO
    case ChannelOpen::kId:
      return Failure{ReplyCode::kChannelError, "second 'channel.open' seen"};
    default:
      return Failure{method_ >> 16 == kConnectionClass ? ReplyCode::kCommandInvalid
                                                       : ReplyCode::kNotImplemented,
                     StrCat("unexpected method ", method_ >> 16, ".", method_ & 0xffff,
                            " on channel ", number_)};
  }
}

MaybeFailure Channel::HandleContent(const Frame& frame) {
  if (!assembler_.active())
    return Failure{ReplyCode::kUnexpectedFrame, "expected method frame, got content instead"};
  if (MaybeFailure failure = assembler_.Add(frame)) return failure;
  if (!assembler_.complete()) return std::nullopt;
  publish_bytes_ += assembler_.held();
  PublishRequest request = assembler_.Take();
  // The service checks the property of a user who has logged in, and who may be an impersonator.
  if (host_.anonymous && request.message.has_user_id() && request.message.user_id() != host_.user)
    return Failure{ReplyCode::kPreconditionFailed,
                   StrCat("user_id property set to '", request.message.user_id(),
                          "' but authenticated user was '", host_.user, "'")};
  SubmitSettlements();
  publishes_.push_back(std::move(request));
  unchecked_ = true;
  reporter_.CountPublish();
  return std::nullopt;
}

void Channel::HandleAfterFailure(const Frame& frame) {
  if (frame.type != FrameType::kMethod) return;
  const MethodId id = MethodIdOf(frame.payload);
  if (id == ChannelClose::kId) Send(ChannelCloseOk{});
  if (id == ChannelClose::kId || id == ChannelCloseOk::kId) state_ = State::kClosed;
}

void Channel::Fail(Failure failure) {
  if (failure.closes_connection()) {
    if (!host_.failure) host_.failure = std::move(failure);
    return;
  }
  // What the client sent before the failing method still takes effect.
  Submit();
  service_.reset();
  host_.flow.ClearOverflow();
  assembler_.Take();
  awaiting_ = false;
  if (std::exchange(getting_, false)) host_.flow.EndGet();
  host_.metrics.channel_errors.Add();
  host_.on_channel_error(number_, failure);
  Send(ChannelClose{{}, static_cast<uint16_t>(failure.code), failure.ReplyText(), failure.method});
  // A client whose channel.close is still unanswered learns in this way that earlier work failed.
  const bool client_closes = state_ == State::kClosing;
  if (client_closes) Send(ChannelCloseOk{});
  state_ = client_closes ? State::kClosed : State::kFailed;
}

void Channel::Submit() {
  SubmitPublishes();
  SubmitSettlements();
}

void Channel::SubmitPublishes() {
  if (publishes_.empty()) return;
  const size_t bytes = std::exchange(publish_bytes_, 0);
  if (service_->Publish(std::exchange(publishes_, {}))) return;
  host_.flow.set_service_full(true);
  if (!transactional_) host_.flow.AddOverflow(bytes);
}

void Channel::SubmitSettlements() {
  if (!settlements_.empty()) service_->Settle(std::exchange(settlements_, {}), nullptr);
}

QueueChannel& Channel::Service() {
  Submit();
  return *service_;
}

bool Channel::AcceptReply(const absl::Status& status) {
  // An earlier operation has failed, and the event with its error will close the channel.
  if (ReasonOf(status) == Reason::CANCELLED) return false;
  awaiting_ = false;
  if (status.ok()) return true;
  Failure failure = FailureOf(status, method_);
  if (method_ == TxCommit::kId && failure.closes_connection())
    failure = {ReplyCode::kPreconditionFailed, StrCat("partial tx completion: ", failure.text),
               method_};
  Fail(std::move(failure));
  return false;
}

Channel::Completion Channel::Hold() {
  awaiting_ = true;
  unchecked_ = false;
  return [events = events_](absl::Status status, Task then) {
    events->Post([result = std::move(status), next = std::move(then)](Channel& channel) mutable {
      if (channel.AcceptReply(result)) next();
    });
  };
}

QueueDone Channel::AwaitDone(std::function<void()> then) {
  return [complete = Hold(), then = std::move(then)](absl::Status status) mutable {
    complete(std::move(status), std::move(then));
  };
}

void Channel::OnDeliveries(std::vector<ChannelDelivery>& deliveries) {
  const uint64_t before = host_.writer.total_bytes();
  for (ChannelDelivery& delivery : deliveries) {
    Send(BasicDeliver{{},
                      delivery.consumer,
                      delivery.tag,
                      delivery.earlier_deliveries > 0,
                      delivery.message.exchange(),
                      delivery.message.routing_key()});
    WriteContent(host_.writer, number_, delivery.message);
  }
  host_.flow.AddDeliveredBytes(host_.writer.total_bytes() - before);
}

void Channel::OnGot(GetReply& reply) {
  getting_ = false;
  host_.flow.EndGet();
  if (reply.deliveries.empty()) return Send(BasicGetEmpty{});
  ChannelDelivery& delivery = reply.deliveries.front();
  Send(BasicGetOk{{},
                  delivery.tag,
                  delivery.earlier_deliveries > 0,
                  delivery.message.exchange(),
                  delivery.message.routing_key(),
                  WireCount(reply.remaining)});
  WriteContent(host_.writer, number_, delivery.message);
}

MaybeFailure Channel::On(const ChannelFlow& method) {
  if (!method.flag) return Failure{ReplyCode::kNotImplemented, "active=false"};
  Answer(ChannelFlowOk{{}, true});
  return std::nullopt;
}

MaybeFailure Channel::On(const ChannelClose& /*method*/) {
  state_ = State::kClosing;
  Service().Close(AwaitDone([this] {
    Send(ChannelCloseOk{});
    state_ = State::kClosed;
  }));
  return std::nullopt;
}

MaybeFailure Channel::On(const AccessRequest& /*method*/) {
  Answer(AccessRequestOk{});
  return std::nullopt;
}

MaybeFailure Channel::On(const BasicPublish& method) {
  if (method.immediate) return Failure{ReplyCode::kNotImplemented, "immediate=true"};
  assembler_.Begin(method);
  return std::nullopt;
}

MaybeFailure Channel::On(const BasicGet& method) {
  GetRequest request;
  if (MaybeFailure failure = queue_methods_.ResolveQueue(method.queue, request.queue))
    return failure;
  request.no_ack = method.no_ack;
  getting_ = true;
  host_.flow.BeginGet();
  const auto memory = std::make_shared<MemoryPermit>();
  QueueReply<GetReply> send = Await<GetReply>([this, memory](GetReply& reply) { OnGot(reply); });
  Service().Get(std::move(request), [events = events_, memory, send = std::move(send)](
                                        absl::StatusOr<GetReply> reply) mutable {
    if (reply.ok()) *memory = events->Charge(reply->deliveries);
    send(std::move(reply));
  });
  return std::nullopt;
}

MaybeFailure Channel::AddSettlement(Settlement::Kind kind, uint64_t tag, bool multiple) {
  SubmitPublishes();
  unchecked_ = true;
  settlements_.push_back({.kind = kind, .tag = tag, .multiple = multiple});
  return std::nullopt;
}

MaybeFailure Channel::On(const BasicAck& method) {
  return AddSettlement(Settlement::Kind::kAcknowledge, method.delivery_tag, method.multiple);
}

MaybeFailure Channel::On(const BasicReject& method) {
  return On(BasicNack{{}, method.delivery_tag, false, method.requeue});
}

MaybeFailure Channel::On(const BasicNack& method) {
  return AddSettlement(method.requeue ? Settlement::Kind::kRequeue : Settlement::Kind::kReject,
                       method.delivery_tag, method.multiple);
}

MaybeFailure Channel::Recover(bool requeue, bool no_wait) {
  if (!requeue) return Failure{ReplyCode::kNotImplemented, "requeue=false"};
  Service().Recover(AwaitAndSend(BasicRecoverOk{}, no_wait));
  return std::nullopt;
}

MaybeFailure Channel::On(const BasicRecoverAsync& method) { return Recover(method.flag, true); }

MaybeFailure Channel::On(const BasicRecover& method) { return Recover(method.flag, false); }

MaybeFailure Channel::On(const ConfirmSelect& method) {
  if (transactional_)
    return Failure{ReplyCode::kPreconditionFailed, "cannot switch from tx to confirm mode"};
  reporter_.EnableConfirms();
  if (!method.flag) Answer(ConfirmSelectOk{});
  return std::nullopt;
}

MaybeFailure Channel::On(const TxSelect& /*method*/) {
  if (reporter_.confirms())
    return Failure{ReplyCode::kPreconditionFailed, "cannot switch from confirm to tx mode"};
  if (!std::exchange(transactional_, true)) Service().SelectTransactions();
  Answer(TxSelectOk{});
  return std::nullopt;
}

MaybeFailure Channel::On(const TxCommit& /*method*/) {
  if (!transactional_) return NotTransactional();
  Service().Commit(AwaitAndSend(TxCommitOk{}));
  return std::nullopt;
}

MaybeFailure Channel::On(const TxRollback& /*method*/) {
  if (!transactional_) return NotTransactional();
  Service().Rollback(AwaitAndSend(TxRollbackOk{}));
  return std::nullopt;
}

}  // namespace varve::server::amqp
