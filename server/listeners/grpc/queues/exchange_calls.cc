// The methods of varve.v1.QueueAdminService for exchanges, bindings and consumers.
#include <google/protobuf/util/message_differencer.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "common/base/error.h"
#include "common/base/text.h"
#include "server/api/queue_types/virtual_host.h"
#include "server/api/rpc_table.h"
#include "server/listeners/grpc/queues/queue_calls.h"
#include "server/listeners/grpc/queues/queue_convert.h"
#include "server/listeners/grpc/queues/queue_methods.h"
#include "server/queues/routes/exchange_type.h"
#include "server/queues/routes/route_core.h"
#include "varve/v1/queue_admin.pb.h"

namespace varve::server {
namespace exchange_calls {
namespace {

namespace v1 = varve::v1;

// The token of a page of bindings holds all of one binding.
constexpr size_t kMaxPageTokenBytes = 2 * routes::kMaxBindingArgumentBytes;

template <class ProtoRequest>
absl::StatusOr<AdminPage> PageOf(const ProtoRequest& request) {
  if (request.page_token().size() > kMaxPageTokenBytes)
    return MakeError(Reason::INVALID_REQUEST, "page_token does not come from an earlier reply");
  const uint32_t size = request.page_size() == 0 ? kMaxAdminPage : request.page_size();
  return AdminPage{request.page_token(), std::min(size, kMaxAdminPage),
                   request.all_virtual_hosts()};
}

template <class ProtoReply>
auto AnswerWhenDone(const QueueCallRef& call) {
  return WhileOpen(call, [](const QueueCallRef& open, const absl::Status& status) {
    status.ok() ? open->Answer(ProtoReply()) : open->Refuse(status);
  });
}

absl::Status CheckRouteName(std::string_view what, std::string_view name) {
  if (name.size() <= routes::kMaxRouteNameBytes) return absl::OkStatus();
  return MakeError(Reason::INVALID_REQUEST, what, " has ", name.size(), " bytes; the limit is ",
                   routes::kMaxRouteNameBytes);
}

absl::Status CheckExchangeName(std::string_view name) {
  if (name.empty())
    return MakeError(Reason::RESERVED_NAME, "the default exchange cannot be changed");
  return CheckRouteName("the exchange name", name);
}

absl::StatusOr<DeclareExchangeRequest> ExchangeOf(const v1::Exchange& exchange) {
  VARVE_RETURN_IF_ERROR(CheckExchangeName(exchange.name()));
  if (std::ranges::any_of(exchange.name(), [](unsigned char c) { return c < 0x20 || c == 0x7f; }))
    return MakeError(Reason::INVALID_REQUEST, "the exchange name ", QuoteText(exchange.name()),
                     " has control characters");
  DeclareExchangeRequest out{.name = exchange.name(),
                             .type = exchange.type().empty() ? "direct" : exchange.type(),
                             .durable = exchange.durable(),
                             .auto_delete = exchange.auto_delete(),
                             .internal = exchange.internal()};
  VARVE_RETURN_IF_ERROR(
      ArgumentsFromProto(exchange.arguments(), Reason::INVALID_REQUEST, &out.arguments));
  // A dry run reports these errors also while the virtual host does not exist yet.
  state::v1::RouteExchange checked;
  checked.set_name(out.name);
  VARVE_RETURN_IF_ERROR(routes::SetExchangeType(out.type, out.arguments, &checked));
  return out;
}

absl::StatusOr<BindingSpec> BindingOf(const v1::Binding& binding) {
  VARVE_RETURN_IF_ERROR(CheckExchangeName(binding.source()));
  VARVE_RETURN_IF_ERROR(binding.to_exchange() ? CheckExchangeName(binding.destination())
                                              : RequireQueueName(binding.destination()));
  VARVE_RETURN_IF_ERROR(CheckRouteName("the routing key", binding.routing_key()));
  BindingSpec out{
      binding.source(), binding.destination(), binding.to_exchange(), binding.routing_key(), {}};
  VARVE_RETURN_IF_ERROR(
      ArgumentsFromProto(binding.arguments(), Reason::INVALID_REQUEST, &out.arguments));
  return out;
}

v1::Binding BindingToProto(const BindingSpec& binding) {
  v1::Binding out;
  out.set_source(ToValidUtf8(binding.source));
  out.set_destination(ToValidUtf8(binding.destination));
  out.set_to_exchange(binding.to_exchange);
  out.set_routing_key(ToValidUtf8(binding.routing_key));
  ArgumentsToProto(binding.arguments, out.mutable_arguments());
  return out;
}

void ExchangesToProto(const ListExchangesReply& page, v1::ListExchangesReply* reply) {
  for (const auto& [virtual_host, exchange, policy] : page.exchanges) {
    v1::Exchange& out = *reply->add_exchanges();
    out.set_name(ToValidUtf8(exchange.name));
    out.set_virtual_host(virtual_host);
    out.set_type(exchange.type);
    out.set_durable(exchange.durable);
    out.set_auto_delete(exchange.auto_delete);
    out.set_internal(exchange.internal);
    out.set_policy(policy);
    ArgumentsToProto(exchange.arguments, out.mutable_arguments());
  }
  reply->set_next_page_token(page.next_token);
}

void BindingsToProto(const ListBindingsReply& page, v1::ListBindingsReply* reply) {
  for (const auto& [virtual_host, binding] : page.bindings)
    (*reply->add_bindings() = BindingToProto(binding)).set_virtual_host(virtual_host);
  reply->set_next_page_token(page.next_token);
}

void ConsumersToProto(const ListConsumersReply& page, v1::ListConsumersReply* reply) {
  for (const state::v1::ConsumerInfo& consumer : page.consumers) {
    v1::QueueConsumer& out = *reply->add_consumers();
    out.set_queue(ToValidUtf8(queues::PlainName(consumer.queue())));
    out.set_virtual_host(ToValidUtf8(queues::VirtualHostNameOf(consumer.queue())));
    out.set_tag(ToValidUtf8(consumer.tag()));
    out.set_node(consumer.key().node());
    out.set_connection(consumer.socket());
    out.set_channel(consumer.channel_number());
    out.set_protocol(ToValidUtf8(consumer.protocol()));
    out.set_user(ToValidUtf8(consumer.user()));
    out.set_address(ToValidUtf8(consumer.address()));
    out.set_client_name(ToValidUtf8(consumer.client_name()));
    out.set_prefetch(consumer.prefetch());
    out.set_acknowledges(consumer.acknowledges());
    out.set_exclusive(consumer.exclusive());
    out.set_active(consumer.active());
    out.set_priority(consumer.priority());
    out.set_unacknowledged(consumer.unacknowledged());
    out.set_oldest_held_ms(consumer.oldest_held_ms());
  }
  reply->set_next_page_token(page.next_token);
  for (const uint32_t node : page.unreachable_nodes) reply->add_unreachable_nodes(node);
}

// AMQP tells integers of different widths apart, and the protos do not. So a deletion looks for the
// bindings that a listing shows as the wanted one, and removes them with their own arguments.
struct BindingRemoval {
  v1::Binding wanted;
  std::string token = {};
  std::vector<BindingSpec> found = {};
};

void RemoveFound(const QueueCallRef& call, const std::shared_ptr<BindingRemoval>& removal) {
  if (removal->found.empty()) return call->Answer(v1::DeleteBindingReply());
  BindingSpec next = std::move(removal->found.back());
  removal->found.pop_back();
  call->channel().Unbind(std::move(next), WhileOpen(call, [removal](const QueueCallRef& open,
                                                                    const absl::Status& status) {
                           status.ok() ? RemoveFound(open, removal) : open->Refuse(status);
                         }));
}

void FindAndRemove(const QueueCallRef& call, const std::shared_ptr<BindingRemoval>& removal) {
  const auto on_page = [removal](const QueueCallRef& open, absl::StatusOr<ListBindingsReply> page) {
    if (!page.ok()) return open->Refuse(page.status());
    const v1::Binding& wanted = removal->wanted;
    for (ListedBinding& listed : page->bindings)
      if (google::protobuf::util::MessageDifferencer::Equals(BindingToProto(listed.binding),
                                                             wanted))
        removal->found.push_back(std::move(listed.binding));
    removal->token = page->next_token;
    if (!removal->token.empty()) return FindAndRemove(open, removal);
    if (!removal->found.empty()) return RemoveFound(open, removal);
    open->Refuse(MakeError(
        Reason::UNKNOWN_BINDING, "exchange ", QuoteText(wanted.source()), " has no binding to ",
        wanted.to_exchange() ? "exchange " : "queue ", QuoteText(wanted.destination()),
        " with the routing key ", QuoteText(wanted.routing_key()),
        wanted.arguments().empty() ? " and no arguments" : " and these arguments"));
  };
  call->channel().ListBindings(
      {removal->wanted.source(), removal->wanted.destination(), {removal->token}},
      WhileOpen(call, on_page));
}

absl::StatusOr<QueueWork> CreateExchange(const v1::CreateExchangeRequest& request) {
  VARVE_ASSIGN_OR_RETURN(DeclareExchangeRequest exchange, ExchangeOf(request.exchange()));
  return QueueWork([creation = CreateExchangeRequest{std::move(exchange), request.validate_only()}](
                       const QueueCallRef& call) {
    const auto encode = [](bool created, v1::CreateExchangeReply* reply) {
      reply->set_created(created);
    };
    call->channel().CreateExchange(creation, call->AnswerWith<v1::CreateExchangeReply>(encode));
  });
}

absl::StatusOr<QueueWork> ListExchanges(const v1::ListExchangesRequest& request) {
  VARVE_ASSIGN_OR_RETURN(AdminPage page, PageOf(request));
  return QueueWork(
      [list = ListExchangesRequest{request.prefix(), std::move(page)}](const QueueCallRef& call) {
        call->channel().ListExchanges(list,
                                      call->AnswerWith<v1::ListExchangesReply>(&ExchangesToProto));
      });
}

absl::StatusOr<QueueWork> DeleteExchange(const v1::DeleteExchangeRequest& request) {
  VARVE_RETURN_IF_ERROR(CheckExchangeName(request.exchange()));
  const DeleteExchangeRequest deletion{request.exchange(), request.if_unused()};
  return QueueWork([deletion](const QueueCallRef& call) {
    const auto remove = [deletion](const QueueCallRef& open, const absl::Status& exists) {
      if (!exists.ok()) return open->Refuse(exists);
      open->channel().DeleteExchange(deletion, AnswerWhenDone<v1::DeleteExchangeReply>(open));
    };
    call->channel().DeclareExchange({.name = deletion.name, .passive = true},
                                    WhileOpen(call, remove));
  });
}

absl::StatusOr<QueueWork> CreateBinding(const v1::CreateBindingRequest& request) {
  VARVE_ASSIGN_OR_RETURN(BindingSpec binding, BindingOf(request.binding()));
  return QueueWork([binding = std::move(binding)](const QueueCallRef& call) {
    call->channel().Bind(binding, AnswerWhenDone<v1::CreateBindingReply>(call));
  });
}

absl::StatusOr<QueueWork> ListBindings(const v1::ListBindingsRequest& request) {
  ListBindingsRequest list;
  VARVE_ASSIGN_OR_RETURN(list.page, PageOf(request));
  if (request.has_source()) list.source = request.source();
  if (request.has_destination()) list.destination = request.destination();
  return QueueWork([list = std::move(list)](const QueueCallRef& call) {
    call->channel().ListBindings(list, call->AnswerWith<v1::ListBindingsReply>(&BindingsToProto));
  });
}

absl::StatusOr<QueueWork> DeleteBinding(const v1::DeleteBindingRequest& request) {
  VARVE_ASSIGN_OR_RETURN(const BindingSpec binding, BindingOf(request.binding()));
  return QueueWork([removal = std::make_shared<BindingRemoval>(BindingRemoval{BindingToProto(
                        binding)})](const QueueCallRef& call) { FindAndRemove(call, removal); });
}

absl::StatusOr<QueueWork> ListConsumers(const v1::ListConsumersRequest& request) {
  if (request.all_virtual_hosts() && !request.queue().empty())
    return MakeError(Reason::INVALID_REQUEST,
                     "a request that names a queue cannot set all_virtual_hosts");
  VARVE_ASSIGN_OR_RETURN(AdminPage page, PageOf(request));
  return QueueWork(
      [list = ListConsumersRequest{request.queue(), std::move(page)}](const QueueCallRef& call) {
        call->channel().ListConsumers(list,
                                      call->AnswerWith<v1::ListConsumersReply>(&ConsumersToProto));
      });
}

}  // namespace
}  // namespace exchange_calls

void AddExchangeCalls(QueueMethods& methods) {
  methods.Add(Rpc::kCreateExchange, &exchange_calls::CreateExchange);
  methods.Add(Rpc::kListExchanges, &exchange_calls::ListExchanges);
  methods.Add(Rpc::kDeleteExchange, &exchange_calls::DeleteExchange);
  methods.Add(Rpc::kCreateBinding, &exchange_calls::CreateBinding);
  methods.Add(Rpc::kListBindings, &exchange_calls::ListBindings);
  methods.Add(Rpc::kDeleteBinding, &exchange_calls::DeleteBinding);
  methods.Add(Rpc::kListConsumers, &exchange_calls::ListConsumers);
}

}  // namespace varve::server
