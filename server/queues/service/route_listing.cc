#include "server/queues/service/route_listing.h"

#include <algorithm>
#include <map>
#include <utility>

#include "common/base/error.h"
#include "server/api/queue_types/virtual_host.h"
#include "server/api/security.h"
#include "server/queues/core/queue_limits.h"
#include "server/queues/routes/exchange_type.h"

namespace varve::server::queueing {
namespace {

constexpr size_t kRoutePageBytes = limits::kMiB;

// A token is the least key that the next page may have, so it is never empty.
std::string TokenBehind(const std::string& key) { return key + '\0'; }

class ExchangePager {
 public:
  ExchangePager(const ChannelScope& scope, const ListExchangesRequest& request)
      : scope_(scope), request_(request), table_(scope.backend.routes().Read()) {}

  ListExchangesReply Read() {
    for (auto at = table_->exchanges().lower_bound(request_.page.token);
         at != table_->exchanges().end() && found_.size() <= request_.page.limit; ++at)
      Consider(at->first, &at->second.definition);
    // The table has the predeclared exchanges of a virtual host only while they have bindings.
    for (const queues::VirtualHost& host : Hosts()) {
      Consider(host.Qualify(""), &default_exchange_);
      for (const auto& [name, type] : routes::kPredeclaredExchanges)
        Consider(host.Qualify(name), &table_->Find(name)->definition);
    }
    ListExchangesReply reply;
    size_t bytes = 0;
    for (auto at = found_.begin(); at != found_.end(); ++at) {
      if (reply.exchanges.size() == request_.page.limit || bytes >= kRoutePageBytes) {
        reply.next_token = TokenBehind(std::prev(at)->first);
        break;
      }
      bytes += at->second->ByteSizeLong();
      reply.exchanges.push_back(Listed(at->first, *at->second));
    }
    return reply;
  }

 private:
  static pb::RouteExchange DefaultExchange() {
    pb::RouteExchange exchange;
    exchange.set_durable(true);
    return exchange;
  }
  [[nodiscard]] ListedExchange Listed(const std::string& stored,
                                      const pb::RouteExchange& exchange) const {
    const queues::PolicyRef policy =
        queues::PlainName(stored).empty() ? nullptr : table_->PolicyOf(stored);
    return {std::string(queues::VirtualHostNameOf(stored)),
            {.name = std::string(queues::PlainName(stored)),
             .type = std::string(routes::ExchangeTypeName(exchange)),
             .durable = exchange.durable(),
             .auto_delete = exchange.auto_delete(),
             .internal = exchange.internal(),
             .arguments = routes::ArgumentsOf(exchange)},
            policy == nullptr ? "" : std::string(queues::PlainName(policy->name()))};
  }
  [[nodiscard]] std::vector<queues::VirtualHost> Hosts() const {
    const Security* security = scope_.backend.parts().gate.security();
    if (!request_.page.all_virtual_hosts || security == nullptr)
      return {scope_.connection->virtual_host()};
    return security->VirtualHosts();
  }
  void Consider(const std::string& stored, const pb::RouteExchange* definition) {
    const std::string_view name = queues::PlainName(stored);
    if (stored < request_.page.token || !name.starts_with(request_.prefix)) return;
    if (!request_.page.all_virtual_hosts && !scope_.connection->virtual_host().Owns(stored)) return;
    // ACLs know the default exchange as amq.default.
    if (!scope_.connection->MayDescribeStored(Resource::Kind::kExchange,
                                              name.empty() ? stored + "amq.default" : stored))
      return;
    found_.emplace(stored, definition);
    if (found_.size() > request_.page.limit + 1) found_.erase(std::prev(found_.end()));
  }

  const ChannelScope& scope_;
  const ListExchangesRequest& request_;
  const RouteView table_;
  const pb::RouteExchange default_exchange_ = DefaultExchange();
  std::map<std::string, const pb::RouteExchange*> found_;  // one more than the page takes
};

class BindingPager {
 public:
  BindingPager(const ChannelScope& scope, const ListBindingsRequest& request)
      : connection_(*scope.connection), request_(request), table_(scope.backend.routes().Read()) {}

  // `queue_id` is that of the queue that the request's destination names, or 0.
  ListBindingsReply Read(uint64_t queue_id) {
    const queues::VirtualHost& host = connection_.virtual_host();
    if (request_.page.all_virtual_hosts || (!request_.source && !request_.destination)) {
      ScanTable(request_.page.token, nullptr);
    } else if (request_.destination) {
      if (queue_id != 0) ScanIndex(table_->FindBindingsTo(queue_id, ""));
      ScanIndex(table_->FindBindingsTo(0, host.QualifyExchange(*request_.destination)));
    } else {
      pb::RouteChange least;
      least.mutable_binding()->set_source(host.QualifyExchange(*request_.source));
      ScanTable(std::max(request_.page.token, routes::KeyOf(least)), &least.binding().source());
    }
    return TakePage();
  }

 private:
  void ScanTable(const std::string& from, const std::string* source) {
    for (auto at = table_->bindings().lower_bound(from);
         at != table_->bindings().end() && found_.size() <= request_.page.limit; ++at) {
      if (source != nullptr && at->second.source() != *source) return;
      if (Shows(at->second)) found_.emplace(at->first, &at->second);
    }
  }
  void ScanIndex(const routes::RouteTable::Bindings* index) {
    if (index == nullptr) return;
    const size_t most = found_.size() + request_.page.limit + 1;
    for (auto at = index->lower_bound(request_.page.token);
         at != index->end() && found_.size() < most; ++at)
      if (Shows(*at->second)) found_.emplace(at->first, at->second);
  }
  [[nodiscard]] bool Shows(const pb::RouteBinding& binding) const {
    if (request_.source && queues::PlainName(binding.source()) != *request_.source) return false;
    if (request_.destination && queues::PlainName(binding.destination()) != *request_.destination)
      return false;
    if (!request_.page.all_virtual_hosts && !connection_.virtual_host().Owns(binding.source()))
      return false;
    if (!connection_.MayDescribeStored(Resource::Kind::kExchange, binding.source())) return false;
    if (binding.queue_id() != 0)
      return connection_.MayDescribeStored(Resource::Kind::kQueue, binding.destination());
    if (const auto topic = routes::TopicOfExchange(binding.destination()))
      return connection_.MayDescribe(Resource::Kind::kTopic, *topic);
    return connection_.MayDescribeStored(Resource::Kind::kExchange, binding.destination());
  }
  [[nodiscard]] ListBindingsReply TakePage() const {
    ListBindingsReply reply;
    size_t bytes = 0;
    for (auto at = found_.begin(); at != found_.end(); ++at) {
      if (reply.bindings.size() == request_.page.limit || bytes >= kRoutePageBytes) {
        reply.next_token = TokenBehind(std::string(std::prev(at)->first));
        break;
      }
      const pb::RouteBinding& binding = *at->second;
      bytes += at->first.size();
      reply.bindings.push_back(
          {std::string(queues::VirtualHostNameOf(binding.source())),
           {std::string(queues::PlainName(binding.source())),
            std::string(queues::PlainName(binding.destination())), binding.queue_id() == 0,
            binding.routing_key(), binding.arguments()}});
    }
    return reply;
  }

  const ClientConnection& connection_;
  const ListBindingsRequest& request_;
  const RouteView table_;
  std::map<std::string_view, const pb::RouteBinding*> found_;  // points into the table
};

void ReadBindings(const ScopeRef& scope, ListBindingsRequest request, uint64_t queue_id,
                  QueueReply<ListBindingsReply> reply) {
  WhenRoutesAreKnown(*scope, [scope, request = std::move(request), queue_id,
                              reply = std::move(reply)](const absl::Status& status) mutable {
    if (!status.ok()) return reply(status);
    ListBindingsReply page = BindingPager(*scope, request).Read(queue_id);
    reply(std::move(page));
  });
}

}  // namespace

void WhenRoutesAreKnown(const ChannelScope& scope, StatusDone done) {
  if (!scope.backend.is_open()) return done(absl::OkStatus());
  scope.backend.routes().WhenCurrent(std::move(done));
}

void ListExchanges(const ScopeRef& scope, ListExchangesRequest request,
                   QueueReply<ListExchangesReply> reply) {
  WhenRoutesAreKnown(*scope, [scope, request = std::move(request),
                              reply = std::move(reply)](const absl::Status& status) mutable {
    if (!status.ok()) return reply(status);
    ListExchangesReply page = ExchangePager(*scope, request).Read();
    reply(std::move(page));
  });
}

void ListBindings(const ScopeRef& scope, ListBindingsRequest request,
                  QueueReply<ListBindingsReply> reply) {
  const std::string queue = request.destination.value_or("");
  if (queue.empty() || queue.size() > queues::kMaxQueueNameBytes ||
      request.page.all_virtual_hosts || !scope->backend.is_open())
    return ReadBindings(scope, std::move(request), 0, std::move(reply));
  // The table knows a queue's bindings by its id.
  scope->backend.Submit(DescribeCommand(scope->virtual_host().Qualify(queue)),
                        [scope, request = std::move(request), reply = std::move(reply)](
                            const absl::Status& status, pb::QueueReply& got) mutable {
                          if (!status.ok() && ReasonOf(status) != Reason::UNKNOWN_QUEUE)
                            return reply(status);
                          ReadBindings(scope, std::move(request), got.queue_id(), std::move(reply));
                        });
}

}  // namespace varve::server::queueing
