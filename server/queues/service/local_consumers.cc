#include "server/queues/service/local_consumers.h"

#include <algorithm>
#include <map>
#include <utility>
#include <vector>

#include "server/api/connection_registry.h"
#include "server/api/security.h"

namespace varve::server::queueing {

// Keeps the first consumers behind the query's key, of all that it is shown.
class ConsumerCollector {
 public:
  ConsumerCollector(const ServiceParts& parts, const pb::ConsumerQuery& query)
      : query_(query),
        self_(parts.self),
        now_(parts.clock.Now()),
        limit_(std::clamp(query.limit(), 1U, kMaxAdminPage)) {}

  void Add(uint64_t number, ClientChannel& channel) {
    const ChannelScope& scope = *channel.scope();
    if (query_.has_virtual_host() &&
        query_.virtual_host() != scope.connection->virtual_host().prefix())
      return;
    const auto& consumers = channel.consumers().by_id();
    for (const auto& [id, consumer] : consumers) {
      pb::ConsumerInfo* const info =
          Find(scope, number, {id, consumer.terms.queue_id, consumer.partition});
      if (info == nullptr) continue;
      info->set_tag(consumer.tag);
      info->set_acknowledges(!consumer.no_ack);
      info->set_prefetch(consumer.terms.prefetch);
      info->set_priority(consumer.terms.priority);
      info->set_exclusive(consumer.terms.exclusive);
    }
    for (const auto& [holder, held] : channel.consumers().book().holdings().all()) {
      const uint64_t id = consumers.contains(holder.consumer) ? holder.consumer : 0;
      pb::ConsumerInfo* const info = Find(scope, number, {id, holder.queue_id, holder.partition});
      if (info == nullptr) continue;
      info->set_acknowledges(true);
      info->set_unacknowledged(info->unacknowledged() + held.messages());
      info->set_oldest_held_ms(
          std::max(info->oldest_held_ms(), (now_ - held.since()) / kMillisecond));
    }
  }

  // `clients` gets the client of each consumer.
  pb::ConsumerPage Take(std::vector<ClientRef>* clients) {
    pb::ConsumerPage page;
    page.set_more(more_);
    for (auto& [order, entry] : found_) {
      *page.add_consumers() = std::move(entry.info);
      clients->push_back(std::move(entry.client));
    }
    return page;
  }

 private:
  struct Entry {
    pb::ConsumerInfo info;
    ClientRef client;
  };

  // Null if the holder is not on the page.
  pb::ConsumerInfo* Find(const ChannelScope& scope, uint64_t channel,
                         const Holdings::Holder& holder) {
    const ConsumerOrder order{holder.queue_id, self_.value(), scope.connection->id(), channel,
                              holder.consumer};
    if (query_.queue_id() != 0 && query_.queue_id() != holder.queue_id) return nullptr;
    if (order <= OrderOf(query_.after())) return nullptr;
    if (const auto known = found_.find(order); known != found_.end()) return &known->second.info;
    if (found_.size() == limit_) {
      more_ = true;
      if (order > found_.rbegin()->first) return nullptr;
      found_.erase(std::prev(found_.end()));
    }
    const RequestContext& context = scope.connection->context();
    Entry& entry = found_[order];
    entry.client = context.client;
    pb::ConsumerInfo& info = entry.info;
    info.mutable_key()->set_queue_id(holder.queue_id);
    info.mutable_key()->set_node(self_.value());
    info.mutable_key()->set_connection(scope.connection->id());
    info.mutable_key()->set_channel(channel);
    info.mutable_key()->set_consumer(holder.consumer);
    info.set_partition(holder.partition);
    info.set_session(scope.backend.session(holder.partition).id());
    info.set_channel_number(scope.options.number);
    info.set_protocol(context.listener);
    info.set_user(context.identity.user);
    info.set_address(context.origin.address);
    info.set_client_name(context.client_id);
    return &info;
  }

  const pb::ConsumerQuery query_;
  const NodeId self_;
  const MonoTime now_;
  const size_t limit_;
  std::map<ConsumerOrder, Entry> found_;
  bool more_ = false;
};

namespace {

// A client whose connection has ended may still hold leases, and then keeps what it has.
void AddSockets(const ConnectionRegistry& registry, const std::vector<ClientRef>& clients,
                pb::ConsumerPage* page) {
  std::map<ClientRef, ConnectionInfo> connections;
  for (ConnectionInfo& connection : registry.List())
    if (ClientRef share = connection.share.lock())
      connections[std::move(share)] = std::move(connection);
  for (size_t i = 0; i < clients.size(); ++i) {
    const auto connection = connections.find(clients[i]);
    if (connection == connections.end()) continue;
    pb::ConsumerInfo& info = *page->mutable_consumers(static_cast<int>(i));
    info.set_socket(connection->second.socket.id);
    info.set_address(connection->second.socket.address);
    if (info.client_name().empty()) info.set_client_name(connection->second.client_name);
  }
}

}  // namespace

void LocalConsumers::Serve(NodeId from, const pb::LinkCall& call) {
  Collect(0, from, call.id(), std::make_unique<ConsumerCollector>(parts_, call.list_consumers()));
}

void LocalConsumers::Collect(size_t shard, NodeId from, uint64_t call,
                             std::unique_ptr<ConsumerCollector> collector) {
  registries_[shard]->backend().parts().home.Post(
      [this, shard, from, call, collector = std::move(collector)]() mutable {
        registries_[shard]->ForEachChannel([&collector](uint64_t number, ClientChannel& channel) {
          collector->Add(number, channel);
        });
        if (shard + 1 == registries_.size()) return Answer(from, call, *collector);
        Collect(shard + 1, from, call, std::move(collector));
      });
}

void LocalConsumers::Answer(NodeId from, uint64_t call, ConsumerCollector& collector) {
  pb::LinkPacket packet = ResultPacket(call, absl::OkStatus());
  std::vector<ClientRef> clients;
  *packet.mutable_result()->mutable_consumers() = collector.Take(&clients);
  Security* const security = parts_.gate.security();
  if (clients.empty() || security == nullptr) return parts_.send(from, std::move(packet));
  // Listing the sockets takes system calls, for which the shard has no time.
  workers_.Post(share_, [&parts = parts_, home = parts_.home, from, clients = std::move(clients),
                         packet = std::move(packet),
                         sockets = security->connections().shared_from_this()]() mutable {
    AddSockets(*sockets, clients, packet.mutable_result()->mutable_consumers());
    home.Post([&parts, from, filled = std::move(packet)]() mutable {
      parts.send(from, std::move(filled));
    });
  });
}

}  // namespace varve::server::queueing
