// QueueWorker: a client of one broker that publishes to queues and consumes from them.
#ifndef VARVE_TESTS_SIM_CLUSTER_QUEUE_WORKER_H_
#define VARVE_TESTS_SIM_CLUSTER_QUEUE_WORKER_H_

#include <cstddef>
#include <memory>
#include <string>
#include <vector>

#include "common/env/clock.h"

namespace varve::clustersim {

class World;

// The exchange "both" leads to the first two. Rejected messages of "jobs" wait in "retry".
inline const std::vector<std::string> kWorkQueues = {"jobs", "audit", "mail"};

// It publishes through the default exchange and a fanout exchange, and consumes with both kinds of
// prefetch. It acknowledges, requeues, rejects into a retry queue, and now and then drops its
// connection. It connects again whenever it has lost its broker.
class QueueWorker {
 public:
  QueueWorker(World& world, size_t node) : world_(world), node_(node) {}

  // While `working` is false it publishes nothing and acknowledges everything.
  void Act(bool working);
  // Empty when the queues that its broker leads are empty.
  [[nodiscard]] std::string Outstanding() const;
  void Disconnect();

 private:
  class Client;

  World& world_;
  const size_t node_;
  std::shared_ptr<Client> client_;
  bool watches_exit_ = false;
};

}  // namespace varve::clustersim

#endif  // VARVE_TESTS_SIM_CLUSTER_QUEUE_WORKER_H_
