// DormantQueue: the compact form in which a leader keeps a queue that has nothing to do.
#ifndef VARVE_SERVER_QUEUES_CORE_DORMANT_QUEUE_H_
#define VARVE_SERVER_QUEUES_CORE_DORMANT_QUEUE_H_

#include <cstddef>
#include <cstdint>
#include <string>

#include "server/queues/core/policy_set.h"
#include "server/queues/core/rate_meter.h"
#include "server/queues/core/ready_order.h"

namespace varve::server::queues {

// The queue's two records as they are stored, and what a Queue that was restored from them alone
// would lack. Queue::TakeDormant makes one, and Queue::Wake turns it back.
struct DormantQueue {
  std::string definition;  // a QueueDefinitionValue
  std::string progress;    // a QueueProgressValue; empty until it is restored
  Lanes lanes;             // those whose first messages are in memory
  QueuePolicies policies;
  PolicySubject::Kind kind = PolicySubject::Kind::kQueue;
  RateMeter rates;
  MonoTime used_at;

  // The same as Queue::Describe.
  [[nodiscard]] pb::QueueInfo Describe(const QueueContext& context, uint64_t id,
                                       int64_t now_ms) const;
  // An estimate, which includes the queue's entries in the table and in the broker's survey.
  [[nodiscard]] size_t memory_bytes() const;
};

}  // namespace varve::server::queues

#endif  // VARVE_SERVER_QUEUES_CORE_DORMANT_QUEUE_H_
