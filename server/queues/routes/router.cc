#include "server/queues/routes/router.h"

#include <algorithm>
#include <forward_list>
#include <map>
#include <set>
#include <string_view>
#include <utility>

#include "common/base/error.h"
#include "server/api/queue_types/delay_queue.h"
#include "server/queues/core/message.h"
#include "server/queues/routes/consistent_hash.h"

namespace varve::server::routes {
namespace {

using HeaderIndex = std::map<std::string_view, const pb::FieldValue*>;

// Numbers are equal whatever their width on the wire.
bool SameValue(const pb::FieldValue& a, const pb::FieldValue& b) {
  if (a.kind_case() != b.kind_case()) return false;
  if (a.has_text()) return a.text() == b.text();
  if (a.has_integer()) return a.integer() == b.integer();
  if (a.has_real()) return a.real() == b.real();
  return a.SerializeAsString() == b.SerializeAsString();
}

// An argument without a value only requires that the header exists.
bool MatchesHeaders(const pb::FieldTable& arguments, const HeaderIndex& headers) {
  const pb::FieldValue* match = queues::FindField(arguments, "x-match");
  const bool any = match != nullptr && match->text().starts_with("any");
  const bool with_x = match != nullptr && match->text().ends_with("-with-x");
  for (const pb::FieldEntry& wanted : arguments.entries()) {
    if (wanted.name() == "x-match" || (!with_x && wanted.name().starts_with("x-"))) continue;
    const auto header = headers.find(wanted.name());
    const bool matches =
        header != headers.end() && (wanted.value().kind_case() == pb::FieldValue::KIND_NOT_SET ||
                                    SameValue(wanted.value(), *header->second));
    if (matches == any) return any;
  }
  return !any;
}

bool HasFallback(const RouteTable::Exchange& exchange) {
  return exchange.definition.has_alternate() ||
         exchange.definition.type() == pb::RouteExchange::CONSISTENT_HASH ||
         (exchange.policy != nullptr && queues::FindField(exchange.policy->stored().definition(),
                                                          "alternate-exchange") != nullptr);
}

// The walk of one message through the exchanges.
class RouteWalk {
 public:
  RouteWalk(const RouteTable& table, const pb::QueueMessage& message,
            std::vector<std::string_view> keys, const HopBarrier& barrier,
            const queues::VirtualHost& host, std::string_view start, bool holds)
      : table_(table),
        message_(message),
        keys_(std::move(keys)),
        barrier_(barrier),
        host_(host),
        start_(start),
        holds_(holds) {}

  Targets Run() && {
    Visit(start_);
    while (!waiting_.empty()) {
      const std::string_view next = waiting_.back();
      waiting_.pop_back();
      Visit(next);
    }
    // A binding's id sorts behind the 0 of the default exchange, which is the one to keep.
    std::sort(targets_.queues.begin(), targets_.queues.end());
    const auto repeats = [](const QueueTarget& kept, const QueueTarget& next) {
      return kept.name == next.name && (kept.id == 0 || kept.id == next.id);
    };
    size_t kept = 0;
    for (size_t i = 0; i < targets_.queues.size(); ++i)
      if (kept == 0 || !repeats(targets_.queues[kept - 1], targets_.queues[i]))
        std::swap(targets_.queues[kept++], targets_.queues[i]);
    targets_.queues.resize(kept);
    std::sort(targets_.topics.begin(), targets_.topics.end());
    return std::move(targets_);
  }

 private:
  void Visit(std::string_view name) {
    if (name.empty()) {
      for (const std::string_view key : keys_)
        if (!key.empty() && !key.starts_with(queues::kDelayQueuePrefix))
          targets_.queues.push_back({host_.Qualify(key), 0});
    } else if (const auto topic = TopicOfExchange(name)) {
      targets_.topics.emplace_back(*topic);
    } else if (const RouteTable::Exchange* exchange = table_.Find(name)) {
      if (holds_ && exchange->definition.delayed()) {
        targets_.queues.push_back({queues::DelayQueueOf(name), 0});
        targets_.has_delay_queue = true;
        return;
      }
      matched_ = false;
      FollowBindings(*exchange);
      if (!matched_) return VisitAlternate(name, *exchange);
      targets_.has_fallback = targets_.has_fallback || HasFallback(*exchange);
    }
  }

  // The argument wins over the policy.
  void VisitAlternate(std::string_view name, const RouteTable::Exchange& exchange) {
    if (exchange.definition.has_alternate())
      return FollowAlternate(exchange.definition.creator(), exchange.definition.alternate());
    const queues::PolicyRef policy = table_.PolicyOf(name);
    if (policy == nullptr) return;
    const std::string_view user = policy->stored().set_by().name();
    if (const pb::FieldValue* const alternate =
            queues::FindField(policy->stored().definition(), "alternate-exchange"))
      FollowAlternate(user.substr(0, user.find('\n')), alternate->text());
  }

  void FollowAlternate(std::string_view creator, std::string_view alternate) {
    const std::string& stored = alternates_.emplace_front(host_.QualifyExchange(alternate));
    if (!IsBarred({creator, stored, false})) Enqueue(stored);
  }

  void FollowBindings(const RouteTable::Exchange& exchange) {
    const pb::RouteExchange::Type type = exchange.definition.type();
    if (type == pb::RouteExchange::CONSISTENT_HASH) {
      if (const pb::RouteBinding* picked = PickByHash(exchange, message_)) Follow(*picked);
      return;
    }
    if (type == pb::RouteExchange::FANOUT || type == pb::RouteExchange::HEADERS) {
      for (const auto& [routing_key, bindings] : exchange.by_routing_key)
        for (const auto& [key, binding] : bindings)
          if (type == pb::RouteExchange::FANOUT || MatchesHeaders(binding->arguments(), Headers()))
            Follow(*binding);
      return;
    }
    std::set<std::string_view> matching;
    for (const std::string_view key : keys_) {
      if (type == pb::RouteExchange::DIRECT) {
        matching.insert(key);
      } else {
        for (const std::string_view pattern : exchange.patterns.Match(key))
          matching.insert(pattern);
      }
    }
    for (const std::string_view routing_key : matching) {
      const auto bindings = exchange.by_routing_key.find(routing_key);
      if (bindings == exchange.by_routing_key.end()) continue;
      for (const auto& [key, binding] : bindings->second) Follow(*binding);
    }
  }

  void Follow(const pb::RouteBinding& binding) {
    matched_ = true;
    if (IsBarred({binding.creator(), binding.destination(), binding.queue_id() != 0})) return;
    if (binding.queue_id() == 0) return Enqueue(binding.destination());
    targets_.queues.push_back({binding.destination(), binding.queue_id()});
  }

  [[nodiscard]] bool IsBarred(const Hop& hop) const {
    return barrier_ && !hop.creator.empty() && !hop.destination.empty() && barrier_(hop);
  }

  void Enqueue(std::string_view exchange) {
    if (exchange != start_ && seen_.insert(exchange).second) waiting_.push_back(exchange);
  }

  const HeaderIndex& Headers() {
    if (headers_.empty())
      for (const pb::FieldEntry& header : message_.headers().entries())
        headers_.emplace(header.name(), &header.value());
    return headers_;
  }

  const RouteTable& table_;
  const pb::QueueMessage& message_;
  const std::vector<std::string_view> keys_;
  const HopBarrier& barrier_;
  const queues::VirtualHost& host_;
  const std::string_view start_;
  const bool holds_;
  std::forward_list<std::string> alternates_;  // their stored names, for `seen_` and `waiting_`
  HeaderIndex headers_;
  std::set<std::string_view> seen_;
  std::vector<std::string_view> waiting_;
  bool matched_ = false;  // a binding of the exchange that is being visited
  Targets targets_;
};

}  // namespace

absl::StatusOr<std::vector<std::string_view>> RoutingKeysOf(const pb::QueueMessage& message) {
  std::vector<std::string_view> keys{message.routing_key()};
  for (const std::string_view header : {"CC", "BCC"}) {
    const pb::FieldValue* more = queues::FindField(message.headers(), header);
    if (more == nullptr) continue;
    if (!more->has_array())
      return MakeError(Reason::INVALID_MESSAGE, "the header ", header, " must be an array");
    for (const pb::FieldValue& key : more->array().values())
      if (key.has_text() && key.text().size() <= 255) keys.emplace_back(key.text());
  }
  if (keys.size() > kMaxRoutingKeys)
    return MakeError(Reason::INVALID_MESSAGE, "with the headers CC and BCC, the message has ",
                     keys.size(), " routing keys; the limit is ", kMaxRoutingKeys);
  return keys;
}

absl::StatusOr<Targets> Route(const RouteTable& table, const pb::QueueMessage& message,
                              const HopBarrier& barrier, const queues::VirtualHost& host,
                              const Delaying& delaying) {
  const std::string start = host.QualifyExchange(
      delaying.released_by.empty() ? std::string_view(message.exchange()) : delaying.released_by);
  if (NeedsTable(start) && table.Find(start) == nullptr) return UnknownExchange(start);
  VARVE_ASSIGN_OR_RETURN(std::vector<std::string_view> keys, RoutingKeysOf(message));
  return RouteWalk(table, message, std::move(keys), barrier, host, start, delaying.holds).Run();
}

absl::Status CheckHeadersBinding(const pb::FieldTable& arguments) {
  const pb::FieldValue* match = queues::FindField(arguments, "x-match");
  if (match == nullptr) return absl::OkStatus();
  for (const std::string_view known : {"all", "any", "all-with-x", "any-with-x"})
    if (match->text() == known) return absl::OkStatus();
  return MakeError(Reason::QUEUE_PRECONDITION_FAILED,
                   "the binding argument x-match must be all, any, all-with-x or any-with-x");
}

}  // namespace varve::server::routes
