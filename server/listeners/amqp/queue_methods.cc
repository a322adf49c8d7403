#include "server/listeners/amqp/queue_methods.h"

#include <utility>

#include "server/listeners/amqp/channel.h"
#include "server/listeners/amqp/codec.h"
#include "server/queues/core/message.h"
#include "server/queues/core/queue_settings.h"

namespace varve::server::amqp {

MaybeFailure QueueMethods::ResolveQueue(std::string_view name, std::string& queue) const {
  queue = name.empty() ? std::string_view(last_queue_) : name;
  if (queue.empty()) return Failure{ReplyCode::kNotFound, "no previously declared queue"};
  return std::nullopt;
}

MaybeFailure QueueMethods::On(const ExchangeDeclare& method) {
  DeclareExchangeRequest request;
  request.name = method.exchange;
  request.type = method.type;
  request.passive = method.passive;
  request.durable = method.durable;
  request.auto_delete = method.auto_delete;
  request.internal = method.internal;
  if (MaybeFailure failure = DecodeTable(method.arguments, request.arguments)) return failure;
  channel_.Service().DeclareExchange(std::move(request),
                                     channel_.AwaitAndSend(ExchangeDeclareOk{}, method.no_wait));
  return std::nullopt;
}

MaybeFailure QueueMethods::On(const ExchangeDelete& method) {
  channel_.Service().DeleteExchange({std::string(method.exchange), method.if_unused},
                                    channel_.AwaitAndSend(ExchangeDeleteOk{}, method.no_wait));
  return std::nullopt;
}

template <class Ok>
MaybeFailure QueueMethods::ChangeBinding(const auto& method, bool to_exchange, auto change) {
  BindingSpec binding;
  binding.source = method.source;
  binding.destination = method.destination;
  binding.to_exchange = to_exchange;
  binding.routing_key = method.routing_key;
  if (!to_exchange && method.destination.empty()) {
    if (MaybeFailure failure = ResolveQueue("", binding.destination)) return failure;
    if (binding.routing_key.empty()) binding.routing_key = binding.destination;
  }
  if (MaybeFailure failure = DecodeTable(method.arguments, binding.arguments)) return failure;
  (channel_.Service().*change)(std::move(binding), channel_.AwaitAndSend(Ok{}, method.no_wait));
  return std::nullopt;
}

MaybeFailure QueueMethods::On(const ExchangeBind& method) {
  return ChangeBinding<ExchangeBindOk>(method, true, &QueueChannel::Bind);
}

MaybeFailure QueueMethods::On(const ExchangeUnbind& method) {
  return ChangeBinding<ExchangeUnbindOk>(method, true, &QueueChannel::Unbind);
}

MaybeFailure QueueMethods::On(const QueueBind& method) {
  return ChangeBinding<QueueBindOk>(method, false, &QueueChannel::Bind);
}

MaybeFailure QueueMethods::On(const QueueUnbind& method) {
  return ChangeBinding<QueueUnbindOk>(method, false, &QueueChannel::Unbind);
}

MaybeFailure QueueMethods::On(const QueueDeclare& method) {
  DeclareQueueRequest request;
  request.passive = method.passive;
  request.classic_by_default = true;
  pb::QueueDefinition& definition = request.definition;
  definition.mutable_name()->assign(method.queue);
  if (method.passive) {
    if (MaybeFailure failure = ResolveQueue(method.queue, *definition.mutable_name()))
      return failure;
  }
  definition.set_durable(method.durable);
  definition.set_exclusive(method.exclusive);
  definition.set_auto_delete(method.auto_delete);
  if (!method.arguments.bytes.empty()) {
    if (MaybeFailure failure = DecodeTable(method.arguments, *definition.mutable_arguments()))
      return failure;
  }
  const auto answer = [this, no_wait = method.no_wait](const DeclareQueueReply& reply) {
    last_queue_ = reply.name;
    if (!no_wait)
      channel_.Send(QueueDeclareOk{{}, reply.name, WireCount(reply.messages), reply.consumers});
  };
  channel_.Service().DeclareQueue(std::move(request), channel_.Await<DeclareQueueReply>(answer));
  return std::nullopt;
}

MaybeFailure QueueMethods::On(const QueuePurge& method) {
  std::string queue;
  if (MaybeFailure failure = ResolveQueue(method.queue, queue)) return failure;
  const auto answer = [this, no_wait = method.no_wait](uint64_t count) {
    if (!no_wait) channel_.Send(QueuePurgeOk{{}, WireCount(count)});
  };
  channel_.Service().PurgeQueue(std::move(queue), channel_.Await<uint64_t>(answer));
  return std::nullopt;
}

MaybeFailure QueueMethods::On(const QueueDelete& method) {
  DeleteQueueRequest request;
  if (MaybeFailure failure = ResolveQueue(method.queue, request.queue)) return failure;
  request.if_unused = method.if_unused;
  request.if_empty = method.if_empty;
  const auto answer = [this, no_wait = method.no_wait](uint64_t count) {
    if (!no_wait) channel_.Send(QueueDeleteOk{{}, WireCount(count)});
  };
  channel_.Service().DeleteQueue(std::move(request), channel_.Await<uint64_t>(answer));
  return std::nullopt;
}

MaybeFailure QueueMethods::On(const BasicQos& method) {
  if (method.prefetch_size != 0)
    return Failure{ReplyCode::kNotImplemented,
                   StrCat("prefetch_size!=0 (", method.prefetch_size, ")")};
  const PrefetchScope otherwise = channel_.client().ambiguous_prefetch
                                      ? PrefetchScope::kInferred
                                      : PrefetchScope::kNewConsumers;
  channel_.Service().SetPrefetch(method.global ? PrefetchScope::kChannel : otherwise,
                                 method.prefetch_count);
  channel_.Answer(BasicQosOk{});
  return std::nullopt;
}

MaybeFailure QueueMethods::On(const BasicConsume& method) {
  ConsumeRequest request;
  if (MaybeFailure failure = ResolveQueue(method.queue, request.queue)) return failure;
  request.tag = method.consumer_tag;
  request.no_ack = method.no_ack;
  request.exclusive = method.exclusive;
  pb::FieldTable arguments;
  if (MaybeFailure failure = DecodeTable(method.arguments, arguments)) return failure;
  if (const pb::FieldValue* priority = queues::FindField(arguments, "x-priority")) {
    if (priority->kind_case() != pb::FieldValue::kInteger ||
        !std::in_range<int32_t>(priority->integer()))
      return Failure{ReplyCode::kPreconditionFailed,
                     "invalid arg 'x-priority': it must be a 32-bit integer"};
    request.priority = static_cast<int32_t>(priority->integer());
  }
  const pb::FieldValue* const timeout = queues::FindField(arguments, "x-consumer-timeout");
  if (timeout != nullptr && timeout->kind_case() != pb::FieldValue::KIND_NOT_SET) {
    request.timeout_ms = queues::ParseConsumerTimeout(*timeout);
    if (!request.timeout_ms)
      return Failure{
          ReplyCode::kPreconditionFailed,
          "invalid arg 'x-consumer-timeout': it must be a number of milliseconds of at least 0"};
  }
  const auto answer = [this, no_wait = method.no_wait](const std::string& tag) {
    if (!no_wait) channel_.Send(BasicConsumeOk{{}, tag});
  };
  channel_.Service().Consume(std::move(request), channel_.Await<std::string>(answer));
  return std::nullopt;
}

MaybeFailure QueueMethods::On(const BasicCancel& method) {
  const std::string tag(method.consumer_tag);
  channel_.Service().Cancel(tag, channel_.AwaitDone([this, tag, no_wait = method.no_wait] {
    if (!no_wait) channel_.Send(BasicCancelOk{{}, tag});
  }));
  return std::nullopt;
}

// Some clients answer the broker's basic.cancel, although it asks for no reply.
MaybeFailure QueueMethods::On(const BasicCancelOk& /*method*/) { return std::nullopt; }

}  // namespace varve::server::amqp
