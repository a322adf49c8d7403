// LocalConsumers: describes the consumers of this broker to any broker that asks.
#ifndef VARVE_SERVER_QUEUES_SERVICE_LOCAL_CONSUMERS_H_
#define VARVE_SERVER_QUEUES_SERVICE_LOCAL_CONSUMERS_H_

#include <cstdint>
#include <memory>
#include <tuple>
#include <utility>
#include <vector>

#include "server/api/work_pool.h"
#include "server/queues/service/client_registry.h"

namespace varve::server::queueing {

using ConsumerOrder = std::tuple<uint64_t, uint32_t, uint64_t, uint64_t, uint64_t>;
inline ConsumerOrder OrderOf(const pb::ConsumerKey& key) {
  return {key.queue_id(), key.node(), key.connection(), key.channel(), key.consumer()};
}

class ConsumerCollector;

// Thread-safe. A query visits one shard after the other. It checks no rights; the broker that asks
// does. The references and the registries must outlive the tasks of `workers`.
class LocalConsumers {
 public:
  LocalConsumers(const ServiceParts& parts, std::vector<ClientRegistry*> registries,
                 WorkPool& workers)
      : parts_(parts), registries_(std::move(registries)), workers_(workers) {}

  // Sends the result of a call with `list_consumers`.
  void Serve(NodeId from, const pb::LinkCall& call);

 private:
  void Collect(size_t shard, NodeId from, uint64_t call,
               std::unique_ptr<ConsumerCollector> collector);
  void Answer(NodeId from, uint64_t call, ConsumerCollector& collector);

  const ServiceParts& parts_;
  const std::vector<ClientRegistry*> registries_;
  WorkPool& workers_;
  const ClientRef share_ = std::make_shared<ClientShare>();  // its turn in the WorkPool
};

}  // namespace varve::server::queueing

#endif  // VARVE_SERVER_QUEUES_SERVICE_LOCAL_CONSUMERS_H_
