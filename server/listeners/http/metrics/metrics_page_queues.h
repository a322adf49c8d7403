// The part of /metrics that is about queues.
#ifndef VARVE_SERVER_LISTENERS_HTTP_METRICS_METRICS_PAGE_QUEUES_H_
#define VARVE_SERVER_LISTENERS_HTTP_METRICS_METRICS_PAGE_QUEUES_H_

#include <cstddef>
#include <vector>

#include "server/api/queue_types/drops.h"
#include "server/listeners/http/metrics/metric_families.h"
#include "varve/state/v1/queue.pb.h"

namespace varve::server {

// Queues that have series of their own on one broker.
inline constexpr size_t kMaxQueueSeries = 1000;

// `led` are the queues that this broker leads. Temporary queues share the gauges of "_temporary",
// and those beyond kMaxQueueSeries the gauges of "_other". Neither has counters, because a sum
// would fall whenever one of its queues is deleted or moves to another broker.
void AddQueues(MetricFamilies& page, const std::vector<state::v1::QueueInfo>& led);
void AddQueueDrops(MetricFamilies& page, const queues::DropCounts& counts);

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_HTTP_METRICS_METRICS_PAGE_QUEUES_H_
