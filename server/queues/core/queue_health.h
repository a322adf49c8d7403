// How metrics and `varve doctor` judge a queue.
#ifndef VARVE_SERVER_QUEUES_CORE_QUEUE_HEALTH_H_
#define VARVE_SERVER_QUEUES_CORE_QUEUE_HEALTH_H_

#include <algorithm>
#include <cstdint>

#include "server/api/queue_types/delay_queue.h"
#include "server/queues/core/message.h"

namespace varve::server::queues {

// Whether the queue is deleted when its clients have gone.
inline bool IsTemporaryQueue(const pb::QueueDefinition& definition) {
  return definition.exclusive() || definition.auto_delete() ||
         FindField(definition.arguments(), "x-expires") != nullptr;
}

// How long messages have been ready without a delivery or an acknowledgement. It is 0 where nobody
// is expected to take them: in a temporary queue, and in one that passes them on after a TTL.
inline int64_t StalledMs(const pb::QueueInfo& queue) {
  const auto has = [&queue](std::string_view argument) {
    return FindField(queue.definition().arguments(), argument) != nullptr ||
           FindField(queue.policy().definition(), argument.substr(2)) != nullptr;
  };
  const bool delays = (has("x-message-ttl") && has("x-dead-letter-exchange")) ||
                      IsDelayQueue(queue.definition().name());
  if (delays || IsTemporaryQueue(queue.definition()) || queue.statistics().ready() == 0) return 0;
  return std::min(queue.statistics().oldest_age_ms(), queue.statistics().idle_ms());
}

}  // namespace varve::server::queues

#endif  // VARVE_SERVER_QUEUES_CORE_QUEUE_HEALTH_H_
