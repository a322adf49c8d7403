#include "server/queues/core/dormant_queue.h"

#include <algorithm>
#include <utility>

#include "server/queues/core/queue_problems.h"

namespace varve::server::queues {

// Queue has parsed or serialized both records, so they are well-formed.
pb::QueueInfo DormantQueue::Describe(const QueueContext& context, uint64_t id,
                                     int64_t now_ms) const {
  pb::QueueDefinitionValue stored;
  stored.ParseFromString(definition);
  pb::QueueProgressValue saved;
  saved.ParseFromString(progress);
  pb::QueueInfo info;
  info.set_id(id);
  info.set_created_ms(stored.created_ms());
  *info.mutable_definition() = std::move(*stored.mutable_definition());
  policies.Describe(&info);
  pb::QueueStatistics* const statistics = info.mutable_statistics();
  for (const pb::QueueLaneProgress& lane : saved.lanes()) {
    statistics->set_ready(statistics->ready() + lane.next() - lane.head());
    statistics->set_ready_bytes(statistics->ready_bytes() + lane.body_bytes());
  }
  int64_t oldest_ms = now_ms;
  for (const auto& [priority, lane] : lanes)
    oldest_ms = std::min(oldest_ms, lane.window().front().enqueued_ms);
  oldest_ms = context.step.clock().Corrected(oldest_ms, oldest_ms);
  statistics->set_oldest_age_ms(now_ms - std::min(now_ms, oldest_ms));
  statistics->set_delayed(saved.delayed().count());
  statistics->set_idle_ms(now_ms - std::min(now_ms, saved.active_ms()));
  *statistics->mutable_counters() = saved.counters();
  *statistics->mutable_rates() = rates.At(now_ms);
  DescribePartitionProblems(context, now_ms, statistics);
  return info;
}

// A window that a length limit has widened is a cache, like that of a queue with consumers, and is
// left out so that a backlog does not prevent new queues.
size_t DormantQueue::memory_bytes() const {
  constexpr size_t kEntriesBytes = 400;
  constexpr size_t kLaneBytes = sizeof(Lane) + 640;
  size_t bytes = kEntriesBytes + sizeof(DormantQueue) + 3 * definition.size() + 2 * progress.size();
  for (const PolicyRef& policy : {policies.policy, policies.operator_policy})
    if (policy != nullptr) bytes += policy->stored().ByteSizeLong();
  for (const auto& [priority, lane] : lanes)
    bytes += kLaneBytes + std::min(lane.window().size(), kMaxChunkMessages) * sizeof(MessageRef);
  return bytes;
}

}  // namespace varve::server::queues
