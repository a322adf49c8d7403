#include <algorithm>
#include <initializer_list>
#include <tuple>
#include <utility>

#include "client/core/client_access.h"
#include "client/queue/queue_request.h"
#include "varve/exchanges.h"

namespace varve {
namespace client {
namespace {

Status CheckRouteTexts(std::initializer_list<std::string_view> texts) {
  for (const std::string_view text : texts)
    if (Status status = CheckUtf8("a name, type or routing key", text); !status.ok()) return status;
  return {};
}

ExchangeDescription ExchangeFromWire(const wire::Exchange& exchange) {
  return {.name = exchange.name(),
          .type = exchange.type(),
          .durable = exchange.durable(),
          .auto_delete = exchange.auto_delete(),
          .internal = exchange.internal(),
          .arguments = QueueTableFromWire(exchange.arguments()),
          .virtual_host = exchange.virtual_host()};
}

template <class Reply, class Request>
Status ChangeBinding(ClientCore& core, std::string_view method, const std::string& virtual_host,
                     const ExchangeBinding& binding, Repeat repeat) {
  if (Status status =
          CheckRouteTexts({virtual_host, binding.source, binding.destination, binding.routing_key});
      !status.ok())
    return status;
  Request request;
  wire::Binding& out = *request.mutable_binding();
  out.set_virtual_host(virtual_host);
  out.set_source(binding.source);
  out.set_destination(binding.destination);
  out.set_to_exchange(binding.to_exchange);
  out.set_routing_key(binding.routing_key);
  if (Status status = QueueTableToWire(binding.arguments, out.mutable_arguments()); !status.ok())
    return status;
  return AwaitAdmin<Reply>(core, CallKind::kWrite, method, std::move(request), repeat).status();
}

}  // namespace
}  // namespace client

inline namespace v0 {

ExchangeClient::ExchangeClient(const Client& client, std::string virtual_host)
    : core_(client::ClientAccess::CoreOf(client)), virtual_host_(std::move(virtual_host)) {}

Result<bool> ExchangeClient::Create(const ExchangeDescription& exchange, bool validate_only) {
  if (Status status = client::CheckRouteTexts({virtual_host_, exchange.name, exchange.type});
      !status.ok())
    return status;
  client::wire::CreateExchangeRequest request;
  request.set_validate_only(validate_only);
  client::wire::Exchange& out = *request.mutable_exchange();
  out.set_virtual_host(virtual_host_);
  out.set_name(exchange.name);
  out.set_type(exchange.type);
  out.set_durable(exchange.durable);
  out.set_auto_delete(exchange.auto_delete);
  out.set_internal(exchange.internal);
  if (Status status = client::QueueTableToWire(exchange.arguments, out.mutable_arguments());
      !status.ok())
    return status;
  const auto reply = client::AwaitAdmin<client::wire::CreateExchangeReply>(
      *core_, client::CallKind::kWrite, "CreateExchange", request);
  if (!reply.ok()) return reply.status();
  return reply->created();
}

Result<std::vector<ExchangeDescription>> ExchangeClient::List(const ExchangeFilter& filter) {
  if (Status status = client::CheckRouteTexts({virtual_host_, filter.prefix}); !status.ok())
    return status;
  client::wire::ListExchangesRequest request;
  request.set_virtual_host(virtual_host_);
  request.set_all_virtual_hosts(filter.all_virtual_hosts);
  request.set_prefix(filter.prefix);
  std::vector<ExchangeDescription> exchanges;
  do {
    const auto page = client::AwaitAdmin<client::wire::ListExchangesReply>(
        *core_, client::CallKind::kRead, "ListExchanges", request);
    if (!page.ok()) return page.status();
    for (const client::wire::Exchange& exchange : page->exchanges())
      exchanges.push_back(client::ExchangeFromWire(exchange));
    request.set_page_token(page->next_page_token());
  } while (!request.page_token().empty());
  return exchanges;
}

// A name sorts before all others that begin with it.
Result<ExchangeDescription> ExchangeClient::Describe(const std::string& exchange) {
  if (Status status = client::CheckRouteTexts({virtual_host_, exchange}); !status.ok())
    return status;
  client::wire::ListExchangesRequest request;
  request.set_virtual_host(virtual_host_);
  request.set_prefix(exchange);
  request.set_page_size(1);
  const auto page = client::AwaitAdmin<client::wire::ListExchangesReply>(
      *core_, client::CallKind::kRead, "ListExchanges", request);
  if (!page.ok()) return page.status();
  if (page->exchanges().empty() || page->exchanges(0).name() != exchange)
    return client::Error(Reason::UNKNOWN_EXCHANGE, "exchange ", QuoteText(exchange),
                         " does not exist, or this user may not describe it");
  return client::ExchangeFromWire(page->exchanges(0));
}

Status ExchangeClient::Delete(const std::string& exchange, bool if_unused) {
  if (Status status = client::CheckRouteTexts({virtual_host_, exchange}); !status.ok())
    return status;
  client::wire::DeleteExchangeRequest request;
  request.set_virtual_host(virtual_host_);
  request.set_exchange(exchange);
  request.set_if_unused(if_unused);
  return client::AwaitAdmin<client::wire::DeleteExchangeReply>(
             *core_, client::CallKind::kWrite, "DeleteExchange", request, client::Repeat::kNever)
      .status();
}

Status ExchangeClient::Bind(const ExchangeBinding& binding) {
  return client::ChangeBinding<client::wire::CreateBindingReply,
                               client::wire::CreateBindingRequest>(
      *core_, "CreateBinding", virtual_host_, binding, client::Repeat::kAtAnotherBroker);
}

Status ExchangeClient::Unbind(const ExchangeBinding& binding) {
  return client::ChangeBinding<client::wire::DeleteBindingReply,
                               client::wire::DeleteBindingRequest>(
      *core_, "DeleteBinding", virtual_host_, binding, client::Repeat::kNever);
}

Result<std::vector<ExchangeBinding>> ExchangeClient::ListBindings(const BindingFilter& filter) {
  if (Status status = client::CheckRouteTexts(
          {virtual_host_, filter.source.value_or(""), filter.destination.value_or("")});
      !status.ok())
    return status;
  client::wire::ListBindingsRequest request;
  request.set_virtual_host(virtual_host_);
  request.set_all_virtual_hosts(filter.all_virtual_hosts);
  if (filter.source) request.set_source(*filter.source);
  if (filter.destination) request.set_destination(*filter.destination);
  std::vector<ExchangeBinding> bindings;
  do {
    const auto page = client::AwaitAdmin<client::wire::ListBindingsReply>(
        *core_, client::CallKind::kRead, "ListBindings", request);
    if (!page.ok()) return page.status();
    for (const client::wire::Binding& one : page->bindings())
      bindings.push_back({one.source(), one.destination(), one.routing_key(),
                          client::QueueTableFromWire(one.arguments()), one.to_exchange(),
                          one.virtual_host()});
    request.set_page_token(page->next_page_token());
  } while (!request.page_token().empty());
  std::ranges::stable_sort(bindings, {}, [](const ExchangeBinding& one) {
    return std::tie(one.virtual_host, one.source, one.destination, one.routing_key);
  });
  return bindings;
}

}  // namespace v0
}  // namespace varve
