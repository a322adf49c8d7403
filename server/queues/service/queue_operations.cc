#include "server/queues/service/queue_operations.h"

#include <algorithm>
#include <memory>

#include "common/base/error.h"
#include "common/base/text.h"
#include "server/api/broker_service.h"
#include "server/api/controller_call.h"
#include "server/api/queue_types/delay_queue.h"
#include "server/api/security.h"
#include "server/cluster/catalogue.h"
#include "server/queues/core/queue_limits.h"
#include "server/queues/core/queue_settings.h"
#include "server/queues/service/queue_audit.h"
#include "server/queues/service/queue_count_limit.h"
#include "server/service/delegation.h"

namespace varve::server::queueing {
namespace {

// The broker later moves messages on the creator's behalf, so the creator needs those rights.
absl::Status AuthorizeMoves(const ChannelScope& scope, const pb::QueueDefinition& definition) {
  const std::string_view name = queues::PlainName(definition.name());
  VARVE_ASSIGN_OR_RETURN(const queues::QueueSettings settings,
                         queues::ParseQueueSettings(definition));
  if (settings.dead_letter_exchange) {
    if (!settings.is_delay_queue) VARVE_RETURN_IF_ERROR(scope.AdmitQueue(Operation::kRead, name));
    VARVE_RETURN_IF_ERROR(scope.connection->AuthorizeSending(*settings.dead_letter_exchange,
                                                             settings.dead_letter_routing_key));
  }
  if (settings.topic.empty()) return absl::OkStatus();
  VARVE_RETURN_IF_ERROR(CheckTopicName(settings.topic));
  return scope.connection->Authorize(Operation::kRead, Resource::Kind::kTopic, settings.topic);
}

// TopicFeed reads the topic with the rights of this user, and dead letters obey its denies.
void RecordCreator(const ChannelScope& scope, pb::QueueDefinition* definition) {
  const auto has = [&](std::string_view name) {
    return queues::FindField(definition->arguments(), name) != nullptr;
  };
  if (!has("x-varve-topic") && !has("x-dead-letter-exchange")) return;
  definition->set_creator(DelegatingUser(scope.backend.parts().gate, scope.connection->identity()));
  if (!definition->creator().empty())
    definition->set_creator_address(scope.connection->origin().address);
}

// Below feature level 13, a program must still be able to create its queues. They then have
// RabbitMQ's defaults, as in the release that the cluster may go back to.
absl::Status ChooseDefaults(const Catalogue& catalogue, pb::QueueDefinition* definition) {
  const std::optional<bool> asked = queues::AsksForSafeDefaults(*definition);
  if (catalogue.feature_level() >= kFeatureLevel13) {
    definition->set_safe_defaults(asked.value_or(definition->safe_defaults()));
    return absl::OkStatus();
  }
  definition->clear_safe_defaults();
  if (asked) queues::EraseField(definition->mutable_arguments(), queues::kDefaultsArgument);
  return catalogue.RequireFeatureLevel(asked.value_or(false) ? kFeatureLevel13 : 0,
                                       "a queue with safe defaults");
}

// As in RabbitMQ, a queue that a quorum queue could not be is classic in any virtual host.
bool TakesTypeOfHost(const ServiceParts& parts, const pb::QueueDefinition& queue) {
  return parts.gate.security() != nullptr && queues::DeclaredTypeOf(queue) == pb::QUEUE_TYPE_NONE &&
         queue.durable() && !queue.exclusive() && !queue.auto_delete();
}

pb::QueueType DefaultTypeOf(const ChannelScope& scope, const pb::QueueDefinition& queue,
                            bool classic_by_default) {
  const ServiceParts& parts = scope.backend.parts();
  if (queues::DeclaredTypeOf(queue) != pb::QUEUE_TYPE_NONE) return queues::DeclaredTypeOf(queue);
  if (TakesTypeOfHost(parts, queue) &&
      parts.gate.security()->HasQuorumQueuesByDefault(scope.virtual_host().name()))
    return pb::QUEUE_TYPE_QUORUM;
  return classic_by_default ? pb::QUEUE_TYPE_CLASSIC : pb::QUEUE_TYPE_NONE;
}

// Succeeds when this broker has applied the metadata that the controller had when it answered.
void FollowController(const ServiceParts& parts, MonoTime deadline, StatusDone done) {
  parts.broker.CallController(
      InternalContext(deadline), EnsureTopicCall(kQueuesTopic),
      parts.home.Posting([done = std::move(done)](const absl::StatusOr<TopicRef>& reply) mutable {
        done(reply.status());
      }));
}

// Concurrent requests share a call, so the first one may get an answer that is older than itself.
void AwaitCurrentMetadata(const ServiceParts& parts, StatusDone done) {
  const MonoTime deadline = parts.clock.Now() + kLeaderPatience;
  FollowController(parts, deadline,
                   [&parts, deadline, done = std::move(done)](const absl::Status&) mutable {
                     FollowController(parts, deadline, std::move(done));
                   });
}

// A queue keeps its type for ever, so a new one must not get it from outdated settings. Declaring a
// queue that exists does not depend on the controller.
void SubmitWithType(const ScopeRef& scope, pb::QueueCommand command, bool classic_by_default,
                    CommandDone done) {
  const bool needs_host = !command.declare().passive() &&
                          TakesTypeOfHost(scope->backend.parts(), command.declare().definition());
  const std::string name(queues::PlainName(command.queue()));
  StatusDone submit = [scope, command = std::move(command), classic_by_default,
                       done = std::move(done)](const absl::Status& status) mutable {
    pb::QueueReply none;
    if (!status.ok()) return done(status, none);
    pb::QueueDefinition& queue = *command.mutable_declare()->mutable_definition();
    queue.set_default_type(DefaultTypeOf(*scope, queue, classic_by_default));
    SubmitWithinQueueLimit(scope, std::move(command), std::move(done));
  };
  if (!needs_host) return submit(absl::OkStatus());
  pb::QueueCommand look_up = scope->CommandFor(name);
  look_up.mutable_describe();
  scope->backend.Submit(std::move(look_up), [scope, submit = std::move(submit)](
                                                const absl::Status& found,
                                                pb::QueueReply& /*queue*/) mutable {
    if (ReasonOf(found) != Reason::UNKNOWN_QUEUE) return submit(found);
    AwaitCurrentMetadata(
        scope->backend.parts(), [submit = std::move(submit)](const absl::Status& status) mutable {
          if (status.ok()) return submit(status);
          submit(MakeError(Reason::UNAVAILABLE, "the default queue type could not be read from ",
                           "the controller: ", MessageOf(status)));
        });
  });
}

// As in RabbitMQ, only creating a queue needs the rights to move its messages. A passive command
// finds out whether it exists, because that cannot create a queue that was deleted meanwhile.
void SubmitWithRights(const ScopeRef& scope, pb::QueueCommand command, bool classic_by_default,
                      CommandDone done) {
  if (command.declare().passive())
    return SubmitWithType(scope, std::move(command), classic_by_default, std::move(done));
  CommandDone create = [scope, command, classic_by_default, done = std::move(done)](
                           const absl::Status& found, pb::QueueReply& got) mutable {
    if (ReasonOf(found) != Reason::UNKNOWN_QUEUE) return done(found, got);
    const absl::Status right = AuthorizeMoves(*scope, command.declare().definition());
    if (!right.ok()) return done(right, got);
    SubmitWithType(scope, std::move(command), classic_by_default, std::move(done));
  };
  const auto settings = queues::ParseQueueSettings(command.declare().definition());
  const bool moves = settings.ok() && (settings->dead_letter_exchange || !settings->topic.empty());
  if (pb::QueueReply none; !moves) return create(UnknownQueue(command.queue()), none);
  command.mutable_declare()->set_passive(true);
  command.mutable_declare()->set_compares(true);
  SubmitWithType(scope, std::move(command), classic_by_default, std::move(create));
}

void Purge(const ScopeRef& scope, std::string queue, bool kept, QueueReply<uint64_t> reply) {
  if (absl::Status right = scope->AdmitQueue(Operation::kRead, queue); !right.ok())
    return reply(right);
  if (absl::Status level = CheckLevelForKept(*scope, kept); !level.ok()) return reply(level);
  pb::QueueCommand command = scope->CommandFor(queue);
  command.mutable_purge()->set_kept(kept);
  scope->backend.Submit(
      std::move(command), [scope, queue, reply = std::move(reply)](const absl::Status& status,
                                                                   pb::QueueReply& got) mutable {
        scope->connection->Audit("PurgeQueue", AuditedQueue(scope->virtual_host().Qualify(queue)),
                                 status);
        if (!status.ok()) return reply(status);
        reply(got.messages());
      });
}

}  // namespace

// A leader of an older release would act on the ready messages instead.
absl::Status CheckLevelForKept(const ChannelScope& scope, bool kept) {
  return scope.backend.parts().catalogue.RequireFeatureLevel(
      kept ? kFeatureLevel13 : 0, "access to the dead letters that a queue keeps");
}

void DeclareQueue(const ScopeRef& scope, DeclareQueueRequest request,
                  QueueReply<DeclareQueueReply> reply) {
  pb::QueueDefinition& definition = request.definition;
  if (definition.name() == kDirectReplyTo) return reply(DeclareQueueReply{definition.name(), 0, 1});
  const bool restores_delays = request.restores && queues::IsDelayQueue(definition.name());
  // As in RabbitMQ, a client may declare a queue named amq.* again, but may not create one.
  const bool reserved =
      !request.passive && !restores_delays && definition.name().starts_with("amq.");
  if (definition.name().empty() && !request.passive)
    definition.set_name(scope->backend.NewName("amq.gen-"));
  const std::string name = definition.name();
  definition.set_name(scope->virtual_host().Qualify(name));
  // An RPC server checks this way whether its client still waits.
  const bool asks_for_replies = name.starts_with(kDirectReplyTo);
  const absl::Status right =
      request.passive || reserved
          ? scope->AdmitQueue(Operation::kDescribe, asks_for_replies ? kDirectReplyTo : name)
          : scope->AdmitQueue(Operation::kCreate, name);
  if (!right.ok()) return reply(right);
  if (absl::Status level = ChooseDefaults(scope->backend.parts().catalogue, &definition);
      !level.ok())
    return reply(level);
  RecordCreator(*scope, &definition);
  pb::QueueCommand command = scope->CommandFor(name);
  command.mutable_declare()->set_keeps(request.keep);
  if (asks_for_replies) command.set_connection(0);
  command.mutable_declare()->set_passive(request.passive || reserved);
  if (definition.exclusive() && !command.declare().passive())
    scope->connection->exclusive_partitions().set(PartitionOfQueue(command.queue()));
  std::string audited = command.declare().passive() ? "" : AuditedDefinition(definition);
  *command.mutable_declare()->mutable_definition() = std::move(definition);
  SubmitWithRights(
      scope, std::move(command), request.classic_by_default,
      [scope, name, reserved, audited = std::move(audited), reply = std::move(reply)](
          const absl::Status& status, pb::QueueReply& got) mutable {
        if (reserved && ReasonOf(status) == Reason::UNKNOWN_QUEUE)
          return reply(MakeError(Reason::RESERVED_NAME, "queue name '", EscapeText(name),
                                 "' contains reserved prefix 'amq.*'"));
        // The Gate has audited a missing right.
        if (!audited.empty() && !absl::IsPermissionDenied(status) &&
            (!status.ok() || got.created()))
          scope->connection->Audit("CreateQueue", audited, status);
        if (!status.ok()) return reply(status);
        reply(DeclareQueueReply{name, got.messages(), got.consumers(), got.created()});
      });
}

void DeleteQueue(const ScopeRef& scope, DeleteQueueRequest request, QueueReply<uint64_t> reply) {
  if (absl::Status right = scope->AdmitQueue(Operation::kDelete, request.queue); !right.ok())
    return reply(right);
  pb::QueueCommand command = scope->CommandFor(request.queue);
  command.mutable_remove()->set_if_unused(request.if_unused);
  command.mutable_remove()->set_if_empty(request.if_empty);
  scope->backend.Submit(
      std::move(command), [scope, request, reply = std::move(reply)](const absl::Status& status,
                                                                     pb::QueueReply& got) mutable {
        if (ReasonOf(status) == Reason::UNKNOWN_QUEUE && !request.must_exist)
          return reply(uint64_t{0});
        scope->connection->Audit(
            "DeleteQueue", AuditedQueue(scope->virtual_host().Qualify(request.queue)), status);
        if (!status.ok()) return reply(status);
        // The client's next operation must not see the bindings. If this fails, the queue's
        // leader still removes them.
        scope->backend.routes().DropQueue(got.queue_id(),
                                          [messages = got.messages(), reply = std::move(reply)](
                                              const absl::Status&) mutable { reply(messages); });
      });
}

void PurgeQueue(const ScopeRef& scope, std::string queue, QueueReply<uint64_t> reply) {
  Purge(scope, std::move(queue), /*kept=*/false, std::move(reply));
}

void PurgeKept(const ScopeRef& scope, std::string queue, QueueReply<uint64_t> reply) {
  Purge(scope, std::move(queue), /*kept=*/true, std::move(reply));
}

void PeekQueue(const ScopeRef& scope, PeekRequest request,
               QueueReply<std::vector<ChannelDelivery>> reply) {
  if (absl::Status right = scope->AdmitQueue(Operation::kRead, request.queue); !right.ok())
    return reply(right);
  if (absl::Status level = CheckLevelForKept(*scope, request.kept); !level.ok())
    return reply(level);
  pb::QueueCommand command = scope->CommandFor(request.queue);
  command.mutable_peek()->set_skip(request.skip);
  command.mutable_peek()->set_kept(request.kept);
  command.mutable_peek()->set_max_messages(
      std::min<uint32_t>(request.max_messages, queues::kMaxPeekMessages));
  scope->backend.Submit(
      std::move(command),
      [scope, reply = std::move(reply)](const absl::Status& status, pb::QueueReply& got) mutable {
        if (!status.ok()) return reply(status);
        // The listener applies the pause to the user's next request.
        scope->connection->delivery_throttle().Charge(got.ByteSizeLong());
        std::vector<ChannelDelivery> messages;
        for (const pb::QueueDelivery& delivery : got.deliveries())
          if (auto parsed = ToChannelDelivery(delivery); parsed.ok())
            messages.push_back(*std::move(parsed));
        reply(std::move(messages));
      });
}

void DescribeQueue(const ScopeRef& scope, std::string queue, QueueReply<DescribeQueueReply> reply) {
  if (absl::Status right = scope->AdmitQueue(Operation::kDescribe, queue); !right.ok())
    return reply(right);
  pb::QueueCommand command = DescribeCommand(scope->virtual_host().Qualify(queue));
  if (!scope->backend.is_open()) return reply(UnknownQueue(command.queue()));
  PartitionSession& session = scope->SessionOf(queue);
  session.Submit(std::move(command), [scope, &session, reply = std::move(reply)](
                                         const absl::Status& status, pb::QueueReply& got) mutable {
    if (!status.ok()) return reply(status);
    DescribeQueueReply out{{}, {}, session.partition(), session.leader().value()};
    if (!got.queues().empty()) out.info = std::move(*got.mutable_queues(0));
    scope->backend.routes().WhenCurrent([scope, out = std::move(out), reply = std::move(reply)](
                                            const absl::Status& current) mutable {
      if (!current.ok()) return reply(current);
      const auto bindings = scope->backend.routes().Read()->BindingsTo(out.info.id());
      for (const auto& binding : bindings)
        if (scope->connection->MayDescribeStored(Resource::Kind::kExchange, binding.source()))
          out.bindings.push_back({std::string(queues::PlainName(binding.source())),
                                  std::string(queues::PlainName(binding.destination())), false,
                                  binding.routing_key(), binding.arguments()});
      reply(std::move(out));
    });
  });
}

}  // namespace varve::server::queueing
