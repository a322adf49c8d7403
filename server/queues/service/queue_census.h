// QueueCensus: visits all queues of one virtual host, and goes on without a leader that is silent.
#ifndef VARVE_SERVER_QUEUES_SERVICE_QUEUE_CENSUS_H_
#define VARVE_SERVER_QUEUES_SERVICE_QUEUE_CENSUS_H_

#include <bitset>
#include <cstdint>
#include <functional>

#include "common/env/await.h"
#include "server/queues/service/client_connection.h"

namespace varve::server::queueing {

// It also visits the queues that the user may not describe. Confined to the connection's shard.
class QueueCensus {
 public:
  using Visitor = std::function<void(const pb::QueueInfo&)>;
  explicit QueueCensus(const ChannelScope& scope) : scope_(scope) {}

  // Visits in no particular order. A later run leaves out the partitions that did not answer.
  Async<void> Run(const Visitor& visit);
  [[nodiscard]] bool complete() const { return silent_.none(); }

 private:
  AsyncStatus VisitPartition(uint32_t partition, const Visitor& visit);

  const ChannelScope& scope_;
  std::bitset<kQueuesPartitions> silent_;
};

}  // namespace varve::server::queueing

#endif  // VARVE_SERVER_QUEUES_SERVICE_QUEUE_CENSUS_H_
