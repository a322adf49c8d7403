#include "server/queues/routes/route_core.h"

#include <algorithm>
#include <set>
#include <utility>

#include "common/base/error.h"
#include "common/base/text.h"
#include "server/queues/core/queue_limits.h"
#include "server/queues/routes/consistent_hash.h"
#include "server/queues/routes/exchange_type.h"
#include "server/queues/routes/router.h"

namespace varve::server::routes {
namespace {

constexpr std::string_view kVersionKey = "v";
constexpr size_t kRecentChanges = 2'000;

bool IsBuiltIn(std::string_view name) {
  return name.empty() || queues::PlainName(name).starts_with("amq.") || TopicOfExchange(name);
}

absl::Status ReservedExchange(std::string_view name, std::string_view action) {
  if (name.empty())
    return MakeError(Reason::RESERVED_NAME, "the default exchange cannot be ", action);
  return MakeError(Reason::RESERVED_NAME, "the exchange name ", QuoteText(queues::PlainName(name)),
                   " is reserved, so it cannot be ", action);
}

// Empty if the two are equivalent. As in RabbitMQ, no other argument is compared.
std::string_view FirstDifference(const pb::RouteExchange& a, const pb::RouteExchange& b) {
  if (ExchangeTypeName(a) != ExchangeTypeName(b)) return "type";
  if (a.durable() != b.durable()) return "durable";
  if (a.auto_delete() != b.auto_delete()) return "auto_delete";
  if (a.internal() != b.internal()) return "internal";
  if (a.has_alternate() != b.has_alternate() || a.alternate() != b.alternate())
    return "alternate-exchange";
  return {};
}

absl::Status CheckEnds(const pb::RouteBinding& binding) {
  if (binding.source().empty() || (binding.queue_id() == 0 && binding.destination().empty()))
    return ReservedExchange("", "bound or unbound");
  if (TopicOfExchange(binding.source()))
    return ReservedExchange(binding.source(), "the source of a binding");
  return absl::OkStatus();
}

pb::RouteBinding WithSortedArguments(pb::RouteBinding binding) {
  auto* entries = binding.mutable_arguments()->mutable_entries();
  std::stable_sort(
      entries->pointer_begin(), entries->pointer_end(),
      [](const pb::FieldEntry* a, const pb::FieldEntry* b) { return a->name() < b->name(); });
  return binding;
}

// The right to change a policy follows from the names that it covers.
absl::Status CheckSameCoverage(const pb::QueuePolicy& current, const pb::QueuePolicy& authorised) {
  if (current.name() == authorised.name() && current.pattern() == authorised.pattern() &&
      current.apply_to() == authorised.apply_to())
    return absl::OkStatus();
  return MakeError(Reason::QUEUE_PRECONDITION_FAILED, "another request has just changed policy ",
                   queues::QuoteName(current.name()));
}

}  // namespace

absl::Status RouteCore::Load(std::string_view key, std::string_view value) {
  pb::RouteVersion stored;
  pb::RouteChange change;
  const int size = static_cast<int>(value.size());
  if (key == kVersionKey && stored.ParseFromArray(value.data(), size)) {
    version_ = stored.version();
    policy_version_ = stored.policy_version();
  } else if (key != kVersionKey && change.ParseFromArray(value.data(), size) &&
             change.entity_case() != pb::RouteChange::ENTITY_NOT_SET) {
    table_.Apply(change);
  } else {
    return MakeError(Reason::DATA_LOSS, "the route record ", QuoteText(key), " does not parse");
  }
  return absl::OkStatus();
}

absl::Status RouteCore::Execute(const pb::RouteRequest& request) {
  switch (request.kind_case()) {
    case pb::RouteRequest::kDeclare:
      return Declare(request.declare());
    case pb::RouteRequest::kDeleteExchange:
      return Delete(request.delete_exchange(), request.if_unused());
    case pb::RouteRequest::kBind:
      return Bind(WithSortedArguments(request.bind()));
    case pb::RouteRequest::kUnbind:
      return Unbind(WithSortedArguments(request.unbind()));
    case pb::RouteRequest::kSetPolicy:
      return SetPolicies(request);
    case pb::RouteRequest::kDeletePolicy:
      return DeletePolicy(request.delete_policy(), request.replaced_policy());
    case pb::RouteRequest::kDropQueue:
      RemoveBindings(table_.BindingsTo(request.drop_queue()));
      return absl::OkStatus();
    case pb::RouteRequest::kDropVirtualHost:
      return DropVirtualHost(queues::VirtualHost::Of(request.drop_virtual_host()));
    case pb::RouteRequest::KIND_NOT_SET:
      break;
  }
  return MakeError(Reason::UNSUPPORTED_FEATURE, "this broker does not know the route request");
}

absl::Status RouteCore::Declare(const pb::RouteExchange& exchange) {
  const std::string& name = exchange.name();
  if (const RouteTable::Exchange* known = table_.Find(name)) {
    const std::string_view differs = FirstDifference(known->definition, exchange);
    if (differs.empty()) return absl::OkStatus();
    return MakeError(Reason::QUEUE_PRECONDITION_FAILED, "inequivalent arg '", differs,
                     "' for exchange ", queues::NameInMessage(name),
                     ": it exists with another value");
  }
  if (IsBuiltIn(name)) return ReservedExchange(name, "declared");
  if (queues::PlainName(name).size() > kMaxRouteNameBytes ||
      exchange.alternate().size() > kMaxRouteNameBytes)
    return MakeError(Reason::INVALID_REQUEST, "an exchange name may have at most ",
                     kMaxRouteNameBytes, " bytes");
  if (table_.exchange_count() >= kMaxExchanges)
    return MakeError(Reason::QUEUE_LIMIT, "the cluster has ", kMaxExchanges, " exchanges already");
  const bool needs_arguments =
      exchange.delayed() || exchange.type() == pb::RouteExchange::CONSISTENT_HASH;
  if (needs_arguments && exchange.has_arguments() && table_.binding_bytes() >= kMaxBindingBytes)
    return MakeError(Reason::QUEUE_LIMIT, "the cluster's bindings and exchange arguments have ",
                     table_.binding_bytes(), " bytes; the limit is ", kMaxBindingBytes);
  pb::RouteChange change;
  *change.mutable_exchange() = exchange;
  // Arguments that only listings show must leave room for bindings.
  if (!needs_arguments && table_.binding_bytes() >= kMaxBindingBytes / 4)
    change.mutable_exchange()->clear_arguments();
  Record(std::move(change));
  return absl::OkStatus();
}

absl::Status RouteCore::Delete(const std::string& name, bool if_unused) {
  if (IsBuiltIn(name)) return ReservedExchange(name, "deleted");
  const RouteTable::Exchange* exchange = table_.Find(name);
  if (exchange == nullptr) return absl::OkStatus();
  if (if_unused && !exchange->by_routing_key.empty())
    return MakeError(Reason::EXCHANGE_IN_USE, "exchange ", queues::QuoteName(name),
                     " has bindings");
  RemoveBindings(table_.BindingsFrom(name));
  RemoveBindings(table_.BindingsTo(0, name));
  if (table_.Find(name) != nullptr) RemoveExchange(name);
  return absl::OkStatus();
}

absl::Status RouteCore::Bind(const pb::RouteBinding& binding) {
  VARVE_RETURN_IF_ERROR(CheckEnds(binding));
  const RouteTable::Exchange* source = table_.Find(binding.source());
  if (source == nullptr) return UnknownExchange(binding.source());
  if (binding.queue_id() == 0 && NeedsTable(binding.destination()) &&
      table_.Find(binding.destination()) == nullptr)
    return UnknownExchange(binding.destination());
  if (table_.Contains(binding)) return absl::OkStatus();
  if (binding.routing_key().size() > kMaxRouteNameBytes ||
      binding.arguments().ByteSizeLong() > kMaxBindingArgumentBytes)
    return MakeError(Reason::INVALID_REQUEST, "a binding may have a routing key of ",
                     kMaxRouteNameBytes, " bytes and arguments of ", kMaxBindingArgumentBytes);
  if (source->definition.type() == pb::RouteExchange::HEADERS)
    VARVE_RETURN_IF_ERROR(CheckHeadersBinding(binding.arguments()));
  if (source->definition.type() == pb::RouteExchange::CONSISTENT_HASH)
    VARVE_RETURN_IF_ERROR(CheckHashBinding(binding.routing_key()));
  if (table_.binding_count() >= kMaxBindings || table_.binding_bytes() >= kMaxBindingBytes)
    return MakeError(Reason::QUEUE_LIMIT, "the cluster has ", table_.binding_count(),
                     " bindings of ", table_.binding_bytes(), " bytes; the limits are ",
                     kMaxBindings, " and ", kMaxBindingBytes);
  pb::RouteChange change;
  *change.mutable_binding() = binding;
  Record(std::move(change));
  return absl::OkStatus();
}

absl::Status RouteCore::Unbind(const pb::RouteBinding& binding) {
  VARVE_RETURN_IF_ERROR(CheckEnds(binding));
  RemoveBindings({binding});
  return absl::OkStatus();
}

// A binding never leaves its virtual host, so those of its exchanges are all that it has.
absl::Status RouteCore::DropVirtualHost(const queues::VirtualHost& host) {
  if (host.is_default())
    return MakeError(Reason::INVALID_REQUEST, "the request names no virtual host other than \"/\"");
  for (const std::string& name : table_.ExchangesOf(host))
    RemoveBindings(table_.BindingsFrom(name));
  for (const std::string& name : table_.ExchangesOf(host)) RemoveExchange(name);
  for (const auto& [name, policy] : queues::PolicySet::ByName(table_.policies().by_name()))
    if (policy->host() == host) RemovePolicy(name);
  return absl::OkStatus();
}

void RouteCore::RemoveBindings(std::vector<pb::RouteBinding> bindings) {
  std::set<std::string> unused;
  while (!bindings.empty()) {
    pb::RouteChange change;
    *change.mutable_binding() = std::move(bindings.back());
    bindings.pop_back();
    if (!table_.Contains(change.binding())) continue;
    change.set_removed(true);
    const RouteTable::Exchange& source = *table_.Find(change.binding().source());
    // A predeclared exchange may leave the table with its last binding.
    const bool auto_delete = source.definition.auto_delete();
    Record(std::move(change));
    if (!auto_delete || !source.by_routing_key.empty()) continue;
    unused.insert(source.definition.name());
    for (pb::RouteBinding& incoming : table_.BindingsTo(0, source.definition.name()))
      bindings.push_back(std::move(incoming));
  }
  for (const std::string& name : unused) RemoveExchange(name);
}

void RouteCore::RemoveExchange(const std::string& name) {
  pb::RouteChange change;
  change.mutable_exchange()->set_name(name);
  change.set_removed(true);
  Record(std::move(change));
}

absl::Status RouteCore::SetPolicies(const pb::RouteRequest& request) {
  const queues::PolicySet& policies = table_.policies();
  std::vector<const pb::RouteRequest*> parts = {&request};
  for (const pb::RouteRequest& part : request.together()) parts.push_back(&part);
  std::erase_if(parts, [&](const auto* part) { return policies.Contains(part->set_policy()); });
  size_t count = policies.by_name().size() + parts.size();
  size_t bytes = policies.bytes();
  for (const pb::RouteRequest* part : parts) {
    bytes += part->set_policy().ByteSizeLong();
    const queues::PolicyRef current = policies.Find(part->set_policy().name());
    if (current == nullptr) continue;
    if (!CheckSameCoverage(current->stored(), part->set_policy()).ok())
      VARVE_RETURN_IF_ERROR(CheckSameCoverage(current->stored(), part->replaced_policy()));
    --count;
    bytes -= current->stored().ByteSizeLong();
  }
  if (count > queues::kMaxPolicies || bytes > queues::kMaxPolicyBytes)
    return MakeError(Reason::QUEUE_LIMIT, "the cluster would have ", count, " policies of ", bytes,
                     " bytes; the limits are ", queues::kMaxPolicies, " and ",
                     queues::kMaxPolicyBytes);
  for (const pb::RouteRequest* part : parts) {
    pb::RouteChange change;
    *change.mutable_policy() = part->set_policy();
    Record(std::move(change), /*joins_previous=*/part != parts.front());
  }
  return absl::OkStatus();
}

absl::Status RouteCore::DeletePolicy(const std::string& name, const pb::QueuePolicy& replaced) {
  const queues::PolicyRef current = table_.policies().Find(name);
  if (current == nullptr) return absl::OkStatus();
  VARVE_RETURN_IF_ERROR(CheckSameCoverage(current->stored(), replaced));
  RemovePolicy(name);
  return absl::OkStatus();
}

void RouteCore::RemovePolicy(const std::string& name) {
  pb::RouteChange change;
  change.mutable_policy()->set_name(name);
  change.set_removed(true);
  Record(std::move(change));
}

void RouteCore::Record(pb::RouteChange change, bool joins_previous) {
  table_.Apply(change);
  ++version_;
  if (change.has_policy()) policy_version_ = version_;
  untaken_.push_back({{KeyOf(change), std::nullopt}, joins_previous});
  if (!change.removed()) untaken_.back().record.value = change.SerializeAsString();
  recent_.push_back(std::move(change));
  if (recent_.size() > kRecentChanges) recent_.pop_front();
}

std::vector<storage::StateBatch::Change> RouteCore::TakeChanges(size_t max_bytes) {
  std::vector<storage::StateBatch::Change> changes;
  for (size_t bytes = 0; !untaken_.empty(); untaken_.pop_front()) {
    if (bytes >= max_bytes && !untaken_.front().joins_previous) break;
    storage::StateBatch::Change& next = untaken_.front().record;
    bytes += next.key.size() + (next.value ? next.value->size() : 0);
    changes.push_back(std::move(next));
  }
  if (changes.empty()) return changes;
  pb::RouteVersion stored;
  stored.set_version(version_ - untaken_.size());
  stored.set_policy_version(std::min(policy_version_, stored.version()));
  changes.push_back({std::string(kVersionKey), stored.SerializeAsString()});
  return changes;
}

pb::RouteUpdate RouteCore::UpdateFrom(uint64_t version) const {
  pb::RouteUpdate update;
  update.set_version(version_);
  if (version > version_ || version_ - version > recent_.size()) {
    update.set_complete(true);
    table_.Export(&update);
    return update;
  }
  for (size_t i = recent_.size() - (version_ - version); i < recent_.size(); ++i)
    *update.add_changes() = recent_[i];
  return update;
}

}  // namespace varve::server::routes
