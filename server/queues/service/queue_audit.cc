#include "server/queues/service/queue_audit.h"

#include "common/base/strings.h"
#include "common/base/text.h"
#include "server/api/queue_types/virtual_host.h"
#include "server/queues/core/message.h"
#include "server/queues/core/policy_keys.h"
#include "server/queues/routes/exchange_type.h"

namespace varve::server::queueing {
namespace {

std::string AuditedValue(const state::v1::FieldValue& value) {
  if (value.has_text()) return value.text();
  if (value.has_integer()) return StrCat(value.integer());
  if (value.has_boolean()) return value.boolean() ? "true" : "false";
  return value.has_real() ? std::to_string(value.real()) : "...";
}

std::string AuditedArguments(const state::v1::FieldTable& arguments) {
  constexpr size_t kMaxShownBytes = 512;
  std::string text;
  for (const auto& entry : arguments.entries())
    text +=
        ", " + QuoteText(StrCat(entry.name(), "=", AuditedValue(entry.value())), kMaxShownBytes);
  return text;
}

std::string QuotePlain(std::string_view stored) { return QuoteText(queues::PlainName(stored)); }

std::string AuditedBinding(const state::v1::RouteBinding& binding) {
  return StrCat("exchange ", QuotePlain(binding.source()),
                binding.queue_id() == 0 ? " to exchange " : " to queue ",
                QuotePlain(binding.destination()), ", key ", QuoteText(binding.routing_key()),
                AuditedArguments(binding.arguments()));
}

std::string AuditedExchange(const state::v1::RouteExchange& exchange) {
  state::v1::FieldTable others = exchange.arguments();
  queues::EraseField(&others, "alternate-exchange");
  return StrCat("exchange ", QuotePlain(exchange.name()), ", ", routes::ExchangeTypeName(exchange),
                exchange.auto_delete() ? ", auto-delete" : "",
                exchange.internal() ? ", internal" : "",
                exchange.has_alternate() ? ", alternate " + QuoteText(exchange.alternate()) : "",
                AuditedArguments(others));
}

std::string AuditedPolicyName(std::string_view stored) {
  return StrCat(queues::IsOperatorPolicy(stored) ? "operator policy " : "policy ",
                QuoteText(queues::PolicyNameIn(stored)));
}

std::string AuditedPolicy(const state::v1::QueuePolicy& policy) {
  return StrCat(AuditedPolicyName(policy.name()), ", pattern ", QuoteText(policy.pattern(), 512),
                ", for ", queues::PolicyTargetName(policy.apply_to()), ", priority ",
                policy.priority(), AuditedArguments(policy.definition()));
}

}  // namespace

std::string AuditedQueue(std::string_view stored) { return "queue " + QuotePlain(stored); }

std::string AuditedDefinition(const state::v1::QueueDefinition& definition) {
  return StrCat(AuditedQueue(definition.name()), definition.exclusive() ? ", exclusive" : "",
                definition.auto_delete() ? ", auto-delete" : "",
                AuditedArguments(definition.arguments()));
}

AuditedChange AuditedRouteRequest(const state::v1::RouteRequest& request) {
  if (request.has_declare()) return {"DeclareExchange", AuditedExchange(request.declare())};
  if (request.has_set_policy()) return {"SetPolicy", AuditedPolicy(request.set_policy())};
  if (request.has_delete_policy())
    return {"DeletePolicy", AuditedPolicyName(request.delete_policy())};
  if (request.has_bind()) return {"Bind", AuditedBinding(request.bind())};
  if (request.has_unbind()) return {"Unbind", AuditedBinding(request.unbind())};
  return {"DeleteExchange", "exchange " + QuotePlain(request.delete_exchange())};
}

}  // namespace varve::server::queueing
