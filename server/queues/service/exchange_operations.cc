#include <optional>
#include <utility>

#include "common/base/error.h"
#include "server/api/security.h"
#include "server/queues/routes/exchange_type.h"
#include "server/queues/routes/route_core.h"
#include "server/queues/service/move_rights.h"
#include "server/queues/service/queue_audit.h"
#include "server/queues/service/queue_count_limit.h"
#include "server/queues/service/queue_operations.h"
#include "server/queues/service/route_listing.h"

namespace varve::server::queueing {
namespace {

absl::StatusOr<pb::RouteExchange> ToExchange(const DeclareExchangeRequest& request,
                                             const queues::VirtualHost& host) {
  pb::RouteExchange exchange;
  VARVE_RETURN_IF_ERROR(routes::SetExchangeType(request.type, request.arguments, &exchange));
  exchange.set_name(host.QualifyExchange(request.name));
  exchange.set_durable(request.durable);
  exchange.set_auto_delete(request.auto_delete);
  exchange.set_internal(request.internal);
  if (const pb::FieldValue* alternate =
          queues::FindField(request.arguments, "alternate-exchange")) {
    if (!alternate->has_text())
      return MakeError(Reason::QUEUE_PRECONDITION_FAILED,
                       "invalid arg 'alternate-exchange' for exchange ",
                       queues::NameInMessage(exchange.name()), ": it must be a string");
    exchange.set_alternate(alternate->text());
  }
  return exchange;
}

absl::Status AuthorizeExchange(const ChannelScope& scope, Operation operation,
                               std::string_view name) {
  if (name.empty())
    return MakeError(Reason::RESERVED_NAME, "operation not permitted on the default exchange");
  return scope.connection->Authorize(operation, Resource::Kind::kExchange, name);
}

absl::Status AuthorizeBinding(const ChannelScope& scope, const BindingSpec& binding) {
  VARVE_RETURN_IF_ERROR(AuthorizeExchange(scope, Operation::kRead, binding.source));
  if (!binding.to_exchange) return scope.AdmitQueue(Operation::kWrite, binding.destination);
  return scope.connection->AuthorizeSending(binding.destination, std::nullopt);
}

void ChangeRoutes(const ScopeRef& scope, pb::RouteRequest request, QueueDone done) {
  auto audited = [scope, change = AuditedRouteRequest(request),
                  done = std::move(done)](const absl::Status& status) mutable {
    scope->connection->Audit(change.action, change.what, status);
    done(status);
  };
  scope->backend.routes().Change(std::move(request), std::move(audited));
}

void ChangeAllowedBinding(const ScopeRef& scope, BindingSpec spec, bool binds, QueueDone done) {
  absl::Status refusal = AuthorizeBinding(*scope, spec);
  if (binds && spec.to_exchange)
    refusal.Update(CheckTopicOfExchange(scope->backend.parts().catalogue, spec.destination,
                                        scope->virtual_host()));
  if (!refusal.ok()) return done(refusal);
  pb::RouteRequest request;
  pb::RouteBinding& binding = binds ? *request.mutable_bind() : *request.mutable_unbind();
  if (binds)
    binding.set_creator(CreatorOfRoute(scope->backend.parts(), scope->connection->context()));
  const queues::VirtualHost& host = scope->virtual_host();
  binding.set_source(host.QualifyExchange(spec.source));
  binding.set_destination(spec.to_exchange ? host.QualifyExchange(spec.destination)
                                           : host.Qualify(spec.destination));
  binding.set_routing_key(spec.routing_key);
  *binding.mutable_arguments() = std::move(spec.arguments);
  if (spec.to_exchange) return ChangeRoutes(scope, std::move(request), std::move(done));
  // A passive declaration finds the queue's id, and refuses another connection's exclusive queue.
  pb::QueueCommand command = scope->CommandFor(spec.destination);
  command.mutable_declare()->set_passive(true);
  command.mutable_declare()->mutable_definition()->set_name(command.queue());
  scope->backend.Submit(
      std::move(command), [scope, binds, request = std::move(request), done = std::move(done)](
                              const absl::Status& status, pb::QueueReply& got) mutable {
        if (!binds && ReasonOf(status) == Reason::UNKNOWN_QUEUE) return done(absl::OkStatus());
        if (!status.ok()) return done(status);
        (binds ? request.mutable_bind() : request.mutable_unbind())->set_queue_id(got.queue_id());
        ChangeRoutes(scope, std::move(request), std::move(done));
      });
}

std::optional<pb::RouteExchange::Type> TypeOfExchange(const routes::RouteTable& table,
                                                      std::string_view name) {
  const routes::RouteTable::Exchange* const exchange = table.Find(name);
  return exchange == nullptr ? std::nullopt : std::optional(exchange->definition.type());
}

// A topic permission applies only to a topic exchange, so a refusal needs the current routes.
void ChangeBinding(const ScopeRef& scope, BindingSpec spec, bool binds, QueueDone done) {
  const Security* security = scope->backend.parts().gate.security();
  if (security == nullptr ||
      security->AllowsRoutingKey(scope->connection->context(), Operation::kRead, spec.source,
                                 spec.routing_key))
    return ChangeAllowedBinding(scope, std::move(spec), binds, std::move(done));
  scope->backend.routes().WhenCurrent([scope, spec = std::move(spec), binds,
                                       done = std::move(done)](absl::Status status) mutable {
    if (!status.ok()) return done(status);
    const std::string name = scope->virtual_host().Qualify(spec.source);
    const auto type = TypeOfExchange(*scope->backend.routes().Read(), name);
    if (!type) return done(binds ? routes::UnknownExchange(name) : absl::OkStatus());
    if (*type == pb::RouteExchange::TOPIC)
      status =
          scope->connection->AuthorizeRoutingKey(Operation::kRead, spec.source, spec.routing_key);
    if (!status.ok()) return done(status);
    ChangeAllowedBinding(scope, std::move(spec), binds, std::move(done));
  });
}

absl::StatusOr<pb::RouteRequest> ToDeclaration(const ChannelScope& scope,
                                               const DeclareExchangeRequest& request) {
  pb::RouteRequest change;
  VARVE_ASSIGN_OR_RETURN(*change.mutable_declare(), ToExchange(request, scope.virtual_host()));
  VARVE_RETURN_IF_ERROR(AuthorizeExchange(scope, Operation::kCreate, request.name));
  if (change.declare().has_alternate())
    change.mutable_declare()->set_creator(
        CreatorOfRoute(scope.backend.parts(), scope.connection->context()));
  return change;
}

// An alternate exchange is a binding in effect, so creating one needs the same rights.
absl::Status AuthorizeAlternate(const ChannelScope& scope, const pb::RouteExchange& exchange) {
  if (!exchange.has_alternate()) return absl::OkStatus();
  VARVE_RETURN_IF_ERROR(
      AuthorizeExchange(scope, Operation::kRead, queues::PlainName(exchange.name())));
  return scope.connection->AuthorizeSending(exchange.alternate(), std::nullopt);
}

// What the leader of @routes would answer. It tries the declaration on a table of its own.
absl::Status TryDeclaration(const routes::RouteTable& table, const pb::RouteRequest& declaration) {
  routes::RouteCore trial;
  if (const routes::RouteTable::Exchange* known = table.Find(declaration.declare().name())) {
    pb::RouteChange stored;
    *stored.mutable_exchange() = known->definition;
    VARVE_RETURN_IF_ERROR(trial.Load(routes::KeyOf(stored), stored.SerializeAsString()));
  } else if (table.exchange_count() >= routes::kMaxExchanges) {
    return MakeError(Reason::QUEUE_LIMIT, "the cluster has ", routes::kMaxExchanges,
                     " exchanges already");
  }
  return trial.Execute(declaration);
}

}  // namespace

void DeclareExchange(const ScopeRef& scope, DeclareExchangeRequest request, QueueDone done) {
  // Clients such as kombu declare every exchange before they use it.
  if (const auto topic = routes::TopicOfExchange(request.name)) {
    absl::Status status =
        scope->connection->Authorize(Operation::kDescribe, Resource::Kind::kTopic, *topic);
    status.Update(CheckTopicOfExchange(scope->backend.parts().catalogue, request.name,
                                       scope->virtual_host()));
    return done(status);
  }
  RouteCache& cache = scope->backend.routes();
  if (!request.passive) {
    absl::StatusOr<pb::RouteRequest> change = ToDeclaration(*scope, request);
    if (!change.ok()) return done(change.status());
    if (!change->declare().has_alternate() && !change->declare().delayed())
      return ChangeRoutes(scope, *std::move(change), std::move(done));
    return CreateExchange(scope, {std::move(request)},
                          [done = std::move(done)](const absl::StatusOr<bool>& created) mutable {
                            done(created.status());
                          });
  }
  if (absl::Status right = AuthorizeExchange(*scope, Operation::kDescribe, request.name);
      !right.ok())
    return done(right);
  cache.WhenCurrent([&cache, name = scope->virtual_host().Qualify(request.name),
                     done = std::move(done)](const absl::Status& status) mutable {
    const bool exists = cache.Read()->Find(name) != nullptr;
    done(!status.ok() || exists ? status : routes::UnknownExchange(name));
  });
}

void CreateExchange(const ScopeRef& scope, CreateExchangeRequest request, QueueReply<bool> reply) {
  absl::StatusOr<pb::RouteRequest> declaration = ToDeclaration(*scope, request.exchange);
  if (!declaration.ok()) return reply(declaration.status());
  WhenRoutesAreKnown(*scope, [scope, change = *std::move(declaration), dry = request.validate_only,
                              reply = std::move(reply)](const absl::Status& known) mutable {
    if (!known.ok()) return reply(known);
    const RouteCache& cache = scope->backend.routes();
    const bool missing = cache.Read()->Find(change.declare().name()) == nullptr;
    QueueDone finish = [missing, answer = std::move(reply)](const absl::Status& status) mutable {
      status.ok() ? answer(missing) : answer(status);
    };
    const absl::Status right =
        missing ? AuthorizeAlternate(*scope, change.declare()) : absl::OkStatus();
    const std::string name = change.declare().name();
    const bool adds_delay_queue = missing && change.declare().delayed();
    StatusDone declare = [scope, dry, missing, wanted = std::move(change),
                          done = std::move(finish)](const absl::Status& allowed) mutable {
      if (!allowed.ok()) return done(allowed);
      // Without the check of rights, the leader must not get the request: the exchange may be gone
      // by then.
      if (!dry && (missing || !wanted.declare().has_alternate()))
        return ChangeRoutes(scope, std::move(wanted), std::move(done));
      const absl::Status tried = TryDeclaration(*scope->backend.routes().Read(), wanted);
      done(tried);
    };
    if (!right.ok() || !adds_delay_queue) return declare(right);
    CheckDelayQueueLimit(scope, name, std::move(declare));
  });
}

void DeleteExchange(const ScopeRef& scope, DeleteExchangeRequest request, QueueDone done) {
  if (absl::Status right = AuthorizeExchange(*scope, Operation::kDelete, request.name); !right.ok())
    return done(right);
  pb::RouteRequest change;
  change.set_delete_exchange(scope->virtual_host().QualifyExchange(request.name));
  change.set_if_unused(request.if_unused);
  ChangeRoutes(scope, std::move(change), std::move(done));
}

void Bind(const ScopeRef& scope, BindingSpec binding, QueueDone done) {
  ChangeBinding(scope, std::move(binding), /*binds=*/true, std::move(done));
}

void Unbind(const ScopeRef& scope, BindingSpec binding, QueueDone done) {
  ChangeBinding(scope, std::move(binding), /*binds=*/false, std::move(done));
}

}  // namespace varve::server::queueing
