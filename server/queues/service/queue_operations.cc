#include "server/queues/service/queue_operations.h"

#include <algorithm>
#include <optional>

#include "common/base/error.h"
#include "common/base/text.h"
#include "server/queues/core/queue_limits.h"
#include "server/queues/core/queue_settings.h"
#include "server/queues/service/feed_start.h"
#include "server/queues/service/queue_audit.h"
#include "server/service/delegation.h"

namespace varve::server::queueing {
namespace {

constexpr uint32_t kMaxListedQueues = 1'000;

// The broker later moves messages on the declarer's behalf, so the declarer needs those rights.
absl::Status AuthorizeDefinition(const ChannelScope& scope, const pb::QueueDefinition& definition) {
  VARVE_RETURN_IF_ERROR(scope.AdmitQueue(Operation::kCreate, definition.name()));
  VARVE_ASSIGN_OR_RETURN(const queues::QueueSettings settings,
                         queues::ParseQueueSettings(definition));
  if (settings.dead_letter_exchange) {
    VARVE_RETURN_IF_ERROR(scope.AdmitQueue(Operation::kRead, definition.name()));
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
  const bool at_level_6 = scope.backend.parts().catalogue.feature_level() >= kFeatureLevel6;
  if (!has("x-varve-topic") && !(at_level_6 && has("x-dead-letter-exchange"))) return;
  definition->set_creator(
      DelegatingUser(scope.backend.parts().catalogue, scope.connection->identity()));
  if (!definition->creator().empty())
    definition->set_creator_address(scope.connection->origin().address);
}

// The last name of at most 255 bytes that sorts before `prefix`.
std::string NameBefore(std::string prefix) {
  const auto last = static_cast<unsigned char>(prefix.back());
  prefix.pop_back();
  if (last == 0) return prefix;
  prefix.push_back(static_cast<char>(last - 1));
  prefix.resize(queues::kMaxQueueNameBytes, '\xff');
  return prefix;
}

struct QueueListing {
  std::vector<pb::QueueInfo> queues;
  std::optional<std::string> complete_through;  // Some partition has more behind this name.

  void Add(pb::QueueReply& page) {
    if (page.more() && !page.queues().empty()) {
      const std::string& last = page.queues().rbegin()->definition().name();
      if (!complete_through || last < *complete_through) complete_through = last;
    }
    for (pb::QueueInfo& queue : *page.mutable_queues()) queues.push_back(std::move(queue));
  }
};

void FinishListing(const ScopeRef& scope, ListQueuesRequest request, QueueListing& listing,
                   QueueReply<ListQueuesReply> reply) {
  const std::optional<std::string>& through = listing.complete_through;
  std::erase_if(listing.queues, [&](const pb::QueueInfo& queue) {
    const std::string& name = queue.definition().name();
    return !name.starts_with(request.prefix) || (through && name > *through) ||
           !scope->connection->MayDescribe(Resource::Kind::kQueue, name);
  });
  std::ranges::sort(listing.queues, [](const pb::QueueInfo& a, const pb::QueueInfo& b) {
    return a.definition().name() < b.definition().name();
  });
  ListQueuesReply out{std::move(listing.queues), through && through->starts_with(request.prefix)};
  if (out.queues.empty() && out.more) {
    request.after = *through;
    return ListQueues(scope, std::move(request), std::move(reply));
  }
  const size_t limit = std::clamp(request.limit, 1U, kMaxListedQueues);
  out.more = out.more || out.queues.size() > limit;
  out.queues.resize(std::min(limit, out.queues.size()));
  reply(std::move(out));
}

}  // namespace

void DeclareQueue(const ScopeRef& scope, DeclareQueueRequest request,
                  QueueReply<DeclareQueueReply> reply) {
  pb::QueueDefinition& definition = request.definition;
  if (definition.name() == kDirectReplyTo) return reply(DeclareQueueReply{definition.name(), 0, 1});
  // As in RabbitMQ, a client may declare a queue named amq.* again, but may not create one.
  const bool reserved = !request.passive && definition.name().starts_with("amq.");
  if (definition.name().empty() && !request.passive)
    definition.set_name(scope->backend.NewName("amq.gen-"));
  const std::string name = definition.name();
  // An RPC server checks this way whether its client still waits.
  const bool asks_for_replies = name.starts_with(kDirectReplyTo);
  const absl::Status right =
      request.passive || reserved
          ? scope->AdmitQueue(Operation::kDescribe, asks_for_replies ? kDirectReplyTo : name)
          : AuthorizeDefinition(*scope, definition);
  if (!right.ok()) return reply(right);
  RecordCreator(*scope, &definition);
  pb::QueueCommand command = scope->CommandFor(name);
  if (asks_for_replies) command.set_connection(0);
  command.mutable_declare()->set_passive(request.passive || reserved);
  if (definition.exclusive() && !command.declare().passive())
    scope->connection->exclusive_partitions().set(PartitionOfQueue(name));
  std::string audited = command.declare().passive() ? "" : AuditedDefinition(definition);
  *command.mutable_declare()->mutable_definition() = std::move(definition);
  SubmitDeclare(scope->backend, std::move(command),
                [scope, name, reserved, audited = std::move(audited), reply = std::move(reply)](
                    const absl::Status& status, pb::QueueReply& got) mutable {
                  if (reserved && ReasonOf(status) == Reason::UNKNOWN_QUEUE)
                    return reply(MakeError(Reason::RESERVED_NAME, "queue name '", EscapeText(name),
                                           "' contains reserved prefix 'amq.*'"));
                  if (!audited.empty() && (!status.ok() || got.created()))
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
  scope->SessionOf(request.queue)
      .Submit(std::move(command), [scope, request, reply = std::move(reply)](
                                      const absl::Status& status, pb::QueueReply& got) mutable {
        if (ReasonOf(status) == Reason::UNKNOWN_QUEUE && !request.must_exist)
          return reply(uint64_t{0});
        scope->connection->Audit("DeleteQueue", AuditedQueue(request.queue), status);
        if (!status.ok()) return reply(status);
        // The client's next operation must not see the bindings. If this fails, the queue's
        // leader still removes them.
        scope->backend.routes().DropQueue(got.queue_id(),
                                          [messages = got.messages(), reply = std::move(reply)](
                                              const absl::Status&) mutable { reply(messages); });
      });
}

void PurgeQueue(const ScopeRef& scope, std::string queue, QueueReply<uint64_t> reply) {
  if (absl::Status right = scope->AdmitQueue(Operation::kRead, queue); !right.ok())
    return reply(right);
  pb::QueueCommand command = scope->CommandFor(queue);
  command.mutable_purge();
  scope->SessionOf(queue).Submit(
      std::move(command), [scope, queue, reply = std::move(reply)](const absl::Status& status,
                                                                   pb::QueueReply& got) mutable {
        scope->connection->Audit("PurgeQueue", AuditedQueue(queue), status);
        if (!status.ok()) return reply(status);
        reply(got.messages());
      });
}

void PeekQueue(const ScopeRef& scope, PeekRequest request,
               QueueReply<std::vector<ChannelDelivery>> reply) {
  if (absl::Status right = scope->AdmitQueue(Operation::kRead, request.queue); !right.ok())
    return reply(right);
  pb::QueueCommand command = scope->CommandFor(request.queue);
  command.mutable_peek()->set_max_messages(
      std::min<uint32_t>(request.max_messages, queues::kMaxPeekMessages));
  scope->SessionOf(request.queue)
      .Submit(std::move(command), [scope, reply = std::move(reply)](const absl::Status& status,
                                                                    pb::QueueReply& got) mutable {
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
  if (!scope->backend.is_open()) return reply(UnknownQueue(queue));
  pb::QueueCommand command;
  command.set_queue(queue);
  command.mutable_describe();
  PartitionSession& session = scope->SessionOf(queue);
  session.Submit(std::move(command), [scope, &session, reply = std::move(reply)](
                                         const absl::Status& status, pb::QueueReply& got) mutable {
    if (!status.ok()) return reply(status);
    DescribeQueueReply out{{}, {}, session.partition(), session.leader().value()};
    if (!got.queues().empty()) out.info = std::move(*got.mutable_queues(0));
    scope->backend.routes().WhenCurrent([scope, out = std::move(out), reply = std::move(reply)](
                                            const absl::Status& current) mutable {
      if (!current.ok()) return reply(current);
      for (const auto& binding : scope->backend.routes().table().BindingsToQueue(out.info.id()))
        if (scope->connection->MayDescribe(Resource::Kind::kExchange, binding.source()))
          out.bindings.push_back({binding.source(), binding.destination(), false,
                                  binding.routing_key(), binding.arguments()});
      reply(std::move(out));
    });
  });
}

void ListQueues(const ScopeRef& scope, ListQueuesRequest request,
                QueueReply<ListQueuesReply> reply) {
  if (!scope->backend.is_open() || request.prefix.size() > queues::kMaxQueueNameBytes)
    return reply(ListQueuesReply{});
  pb::QueueCommand command;
  command.mutable_list()->set_after(request.after < request.prefix
                                        ? NameBefore(request.prefix)
                                        : request.after.substr(0, queues::kMaxQueueNameBytes));
  const auto listing = std::make_shared<QueueListing>();
  const Join join([scope, listing, request = std::move(request),
                   reply = std::move(reply)](const absl::Status& status) mutable {
    if (!status.ok()) return reply(status);
    FinishListing(scope, std::move(request), *listing, std::move(reply));
  });
  for (uint32_t partition = 0; partition < kQueuesPartitions; ++partition)
    scope->backend.session(partition).Submit(
        command,
        [listing, done = join.Add()](const absl::Status& status, pb::QueueReply& page) mutable {
          listing->Add(page);
          done(status);
        });
  join.Seal();
}

}  // namespace varve::server::queueing
