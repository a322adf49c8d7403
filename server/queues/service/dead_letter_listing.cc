#include "server/queues/service/dead_letter_listing.h"

#include <algorithm>
#include <set>
#include <utility>
#include <vector>

#include "server/queues/core/policy_keys.h"
#include "server/queues/service/queue_census.h"

namespace varve::server::queueing {
namespace {

// Only a binding that takes every routing key matches this one.
constexpr char kUnboundRoutingKey[] = "\1.\1.\1.\1.\1.\1.\1.\1.\1.\1.\1.\1";

// The stored names of the exchanges from which a chain of bindings leads to the queue.
std::set<std::string> ExchangesLeadingTo(const routes::RouteTable& table, uint64_t queue_id) {
  std::set<std::string> found;
  std::vector<const routes::RouteTable::Bindings*> waiting = {table.FindBindingsTo(queue_id, "")};
  while (!waiting.empty()) {
    const routes::RouteTable::Bindings* const bindings = waiting.back();
    waiting.pop_back();
    if (bindings == nullptr) continue;
    for (const auto& [key, binding] : *bindings)
      if (found.insert(binding->source()).second)
        waiting.push_back(table.FindBindingsTo(0, binding->source()));
  }
  return found;
}

AsyncOr<v1::ListDeadLetterSourcesReply> FindDeadLetterSources(ScopeRef scope, std::string target) {
  if (!scope->backend.is_open()) co_return UnknownQueue(target);
  const Future<absl::Status> current(scope->backend.parts().home.executor());
  scope->backend.routes().WhenCurrent(current.InlineSetter());
  VARVE_CO_RETURN_IF_ERROR(co_await current);
  const Future<absl::StatusOr<uint64_t>> described(scope->backend.parts().home.executor());
  scope->backend.Submit(
      DescribeCommand(target),
      [set = described.InlineSetter()](const absl::Status& status, pb::QueueReply& got) {
        if (!status.ok()) return set(status);
        set(got.queues().empty() ? uint64_t{0} : got.queues(0).id());
      });
  VARVE_CO_ASSIGN_OR_RETURN(const uint64_t id, co_await described);
  const std::set<std::string> upstream = ExchangesLeadingTo(*scope->backend.routes().Read(), id);
  const queues::VirtualHost& host = scope->virtual_host();
  uint64_t count = 0;
  std::set<std::string> names;
  const QueueCensus::Visitor visit = [&](const pb::QueueInfo& queue) {
    const std::string& name = queue.definition().name();
    const queues::QueueSettings settings =
        queues::SettingsUnderPolicy(queue.definition(), queue.policy().definition());
    if (!settings.dead_letter_exchange || settings.is_delay_queue || name == target) return;
    const DeadLetterRoute route =
        RouteOfDeadLetters(*scope->backend.routes().Read(), host, settings);
    if (std::ranges::count(route.certain.queues, target, &routes::QueueTarget::name) == 0 &&
        !(route.depends_on_letter &&
          upstream.contains(host.QualifyExchange(*settings.dead_letter_exchange))))
      return;
    ++count;
    if (scope->connection->MayDescribeStored(Resource::Kind::kQueue, name))
      names.emplace(queues::PlainName(name));
    if (names.size() > kMaxAdminPage) names.erase(std::prev(names.end()));
  };
  QueueCensus census(*scope);
  co_await census.Run(visit);
  v1::ListDeadLetterSourcesReply sources;
  sources.mutable_queues()->Assign(names.begin(), names.end());
  sources.set_unlisted(count - names.size());
  sources.set_incomplete(!census.complete());
  co_return sources;
}

}  // namespace

DeadLetterRoute RouteOfDeadLetters(const routes::RouteTable& table, const queues::VirtualHost& host,
                                   const queues::QueueSettings& settings) {
  pb::QueueMessage letter;
  letter.set_exchange(*settings.dead_letter_exchange);
  letter.set_routing_key(settings.dead_letter_routing_key.value_or(kUnboundRoutingKey));
  const routes::RouteTable::Exchange* const exchange =
      table.Find(host.QualifyExchange(letter.exchange()));
  DeadLetterRoute route;
  route.certain = routes::Route(table, letter, {}, host).value_or(routes::Targets());
  route.depends_on_letter = exchange != nullptr && !exchange->by_routing_key.empty() &&
                            (!settings.dead_letter_routing_key ||
                             exchange->definition.type() == pb::RouteExchange::HEADERS);
  return route;
}

void ListDeadLetterSources(const ScopeRef& scope, std::string queue,
                           QueueReply<v1::ListDeadLetterSourcesReply> reply) {
  if (absl::Status right = scope->AdmitQueue(Operation::kDescribe, queue); !right.ok())
    return reply(right);
  scope->backend.procedures().Start(
      FindDeadLetterSources(scope, scope->virtual_host().Qualify(queue)), std::move(reply));
}

}  // namespace varve::server::queueing
