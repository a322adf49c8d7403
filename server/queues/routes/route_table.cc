#include "server/queues/routes/route_table.h"

#include <algorithm>

#include "common/base/bytes.h"
#include "common/base/error.h"
#include "common/base/text.h"

namespace varve::server::routes {
namespace {

constexpr size_t kBytesPerWord = 32;

// Exchanges sort before bindings, so a scan in order of key builds a table.
std::string BindingKey(const pb::RouteBinding& binding) {
  std::string key = "r";
  ByteWriter writer(&key);
  writer.PutSized(binding.source());
  writer.PutSized(binding.destination());
  writer.Put<uint64_t>(binding.queue_id());
  writer.PutSized(binding.routing_key());
  writer.PutBytes(binding.arguments().SerializeAsString());
  return key;
}

size_t CostOf(const std::string& key, const pb::RouteBinding& binding) {
  const auto dots = static_cast<size_t>(std::ranges::count(binding.routing_key(), '.'));
  return key.size() + binding.creator().size() + dots * kBytesPerWord;
}

std::pair<uint64_t, std::string> DestinationOf(const pb::RouteBinding& binding) {
  return {binding.queue_id(), binding.queue_id() == 0 ? binding.destination() : std::string()};
}

}  // namespace

std::optional<std::string_view> TopicOfExchange(std::string_view exchange) {
  constexpr std::string_view kPrefix = "varve.topic.";
  if (!exchange.starts_with(kPrefix)) return std::nullopt;
  return exchange.substr(kPrefix.size());
}

absl::Status UnknownExchange(std::string_view stored) {
  return MakeError(Reason::UNKNOWN_EXCHANGE, "no exchange ", queues::NameInMessage(stored));
}

std::string KeyOf(const pb::RouteChange& change) {
  if (change.has_policy()) return "b" + change.policy().name();
  return change.has_exchange() ? "e" + change.exchange().name() : BindingKey(change.binding());
}

RouteTable::RouteTable() {
  for (const auto& [name, type] : kPredeclaredExchanges) {
    pb::RouteExchange& definition = exchanges_[name].definition;
    definition.set_name(name);
    definition.set_type(type);
    definition.set_durable(true);
  }
}

const RouteTable::Exchange* RouteTable::ModelOf(std::string_view stored) {
  static const RouteTable* const kEmpty = new RouteTable();
  const std::string_view name = queues::PlainName(stored);
  const auto model = kEmpty->exchanges_.find(name);
  return name.size() == stored.size() || model == kEmpty->exchanges_.end() ? nullptr
                                                                           : &model->second;
}

void RouteTable::Apply(const pb::RouteChange& change) {
  if (change.has_policy()) return ApplyPolicy(change);
  if (change.has_binding()) {
    if (change.removed()) return RemoveBinding(KeyOf(change));
    return AddBinding(KeyOf(change), change.binding());
  }
  const std::string& name = change.exchange().name();
  const auto known = exchanges_.find(name);
  if (known == exchanges_.end()) {
    if (change.removed()) return;
    exchanges_[name].definition = change.exchange();
    exchanges_[name].policy = policies_.Match(queues::PolicySubject::OfExchange(name));
    binding_bytes_ += change.exchange().arguments().ByteSizeLong();
  } else if (change.removed() && known->second.by_routing_key.empty()) {
    binding_bytes_ -= known->second.definition.arguments().ByteSizeLong();
    exchanges_.erase(known);
  }
}

// Policies are loaded and exported before the exchanges, which are thus matched only once.
void RouteTable::ApplyPolicy(const pb::RouteChange& change) {
  std::vector<queues::PolicyRef> added;
  if (change.removed()) {
    policies_.Erase(change.policy().name());
  } else {
    added.push_back(policies_.Put(change.policy()));
  }
  for (auto& [name, exchange] : exchanges_)
    exchange.policy =
        policies_.MatchAgain(queues::PolicySubject::OfExchange(name), exchange.policy, added);
  const queues::VirtualHost host = queues::VirtualHost::Of(change.policy().name());
  if (host.is_default()) return;
  for (const PredeclaredExchange& exchange : kPredeclaredExchanges) {
    const std::string name = host.Qualify(exchange.name);
    queues::PolicyRef& policy = predeclared_policies_[name];
    policy = policies_.MatchAgain(queues::PolicySubject::OfExchange(name), policy, added);
    if (policy == nullptr) predeclared_policies_.erase(name);
  }
}

void RouteTable::AddBinding(const std::string& key, const pb::RouteBinding& binding) {
  auto source = exchanges_.find(binding.source());
  if (source == exchanges_.end()) {
    const Exchange* model = ModelOf(binding.source());
    if (model == nullptr) return;
    source = exchanges_.try_emplace(binding.source()).first;
    source->second.definition = model->definition;
    source->second.definition.set_name(binding.source());
    source->second.policy = policies_.Match(queues::PolicySubject::OfExchange(binding.source()));
  }
  const auto [stored, added] = bindings_.try_emplace(key, binding);
  if (!added) return;
  binding_bytes_ += CostOf(key, binding);
  by_destination_[DestinationOf(binding)][key] = &stored->second;
  Exchange& exchange = source->second;
  exchange.by_routing_key[binding.routing_key()][key] = &stored->second;
  if (exchange.definition.type() == pb::RouteExchange::TOPIC)
    exchange.patterns.Add(binding.routing_key());
}

void RouteTable::RemoveBinding(const std::string& key) {
  const auto stored = bindings_.find(key);
  if (stored == bindings_.end()) return;
  const pb::RouteBinding& binding = stored->second;
  binding_bytes_ -= CostOf(key, binding);
  const auto destination = by_destination_.find(DestinationOf(binding));
  destination->second.erase(key);
  if (destination->second.empty()) by_destination_.erase(destination);
  Exchange& exchange = exchanges_.at(binding.source());
  const auto same_key = exchange.by_routing_key.find(binding.routing_key());
  same_key->second.erase(key);
  if (same_key->second.empty()) {
    exchange.by_routing_key.erase(same_key);
    exchange.patterns.Remove(binding.routing_key());
  }
  if (exchange.by_routing_key.empty() && ModelOf(binding.source()) != nullptr)
    exchanges_.erase(binding.source());
  bindings_.erase(stored);
}

void RouteTable::Export(pb::RouteUpdate* update) const {
  for (const auto& [name, policy] : policies_.by_name())
    *update->add_changes()->mutable_policy() = policy->stored();
  for (const auto& [name, exchange] : exchanges_)
    *update->add_changes()->mutable_exchange() = exchange.definition;
  for (const auto& [key, binding] : bindings_) *update->add_changes()->mutable_binding() = binding;
}

const RouteTable::Exchange* RouteTable::Find(std::string_view name) const {
  const auto exchange = exchanges_.find(name);
  return exchange == exchanges_.end() ? ModelOf(name) : &exchange->second;
}

queues::PolicyRef RouteTable::PolicyOf(std::string_view exchange) const {
  if (policies_.by_name().empty()) return nullptr;
  const auto kept = exchanges_.find(exchange);
  if (kept != exchanges_.end()) return kept->second.policy;
  const auto predeclared = predeclared_policies_.find(exchange);
  return predeclared == predeclared_policies_.end() ? nullptr : predeclared->second;
}

std::vector<queues::VirtualHost> RouteTable::VirtualHosts() const {
  std::vector<queues::VirtualHost> hosts;
  for (auto at = exchanges_.lower_bound("\xff"); at != exchanges_.end(); ++at) {
    queues::VirtualHost host = queues::VirtualHost::Of(at->first);
    if (!host.is_default() && (hosts.empty() || hosts.back() != host))
      hosts.push_back(std::move(host));
  }
  for (const auto& [name, policy] : policies_.by_name())
    if (!policy->host().is_default()) hosts.push_back(policy->host());
  std::sort(hosts.begin(), hosts.end());
  hosts.erase(std::unique(hosts.begin(), hosts.end()), hosts.end());
  return hosts;
}

std::vector<std::string> RouteTable::ExchangesOf(const queues::VirtualHost& host) const {
  std::vector<std::string> names;
  for (auto at = exchanges_.lower_bound(host.prefix());
       at != exchanges_.end() && host.Owns(at->first); ++at)
    names.push_back(at->first);
  return names;
}

bool RouteTable::Contains(const pb::RouteBinding& binding) const {
  return bindings_.contains(BindingKey(binding));
}

std::vector<pb::RouteBinding> RouteTable::BindingsTo(uint64_t queue_id,
                                                     std::string_view exchange) const {
  std::vector<pb::RouteBinding> found;
  if (const Bindings* const known = FindBindingsTo(queue_id, exchange))
    for (const auto& [key, binding] : *known) found.push_back(*binding);
  return found;
}

std::vector<pb::RouteBinding> RouteTable::BindingsFrom(std::string_view source) const {
  std::vector<pb::RouteBinding> found;
  if (const Exchange* exchange = Find(source))
    for (const auto& [routing_key, bindings] : exchange->by_routing_key)
      for (const auto& [key, binding] : bindings) found.push_back(*binding);
  return found;
}

}  // namespace varve::server::routes
