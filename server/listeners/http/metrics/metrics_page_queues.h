// The part of /metrics that is about queues.
#ifndef VARVE_SERVER_LISTENERS_HTTP_METRICS_METRICS_PAGE_QUEUES_H_
#define VARVE_SERVER_LISTENERS_HTTP_METRICS_METRICS_PAGE_QUEUES_H_

#include <cstddef>

#include "absl/functional/function_ref.h"
#include "server/api/queue_types/drops.h"
#include "server/listeners/http/metrics/delivery_peaks.h"
#include "server/listeners/http/metrics/metric_families.h"
#include "varve/state/v1/queue.pb.h"

namespace varve::server {

// Queues that have series of their own on one broker.
inline constexpr size_t kMaxQueueSeries = 1000;

using QueueVisitor = absl::FunctionRef<void(const state::v1::QueueInfo&)>;

// `led` visits the queues that this broker leads. Temporary queues share the gauges of
// "_temporary", and those beyond kMaxQueueSeries the gauges of "_other". Neither has counters,
// because a sum would fall whenever one of its queues is deleted or moves to another broker.
// `peaks` remembers the earlier scrapes, and is null for a single one.
void AddQueues(MetricFamilies& page, absl::FunctionRef<void(QueueVisitor)> led,
               DeliveryPeaks* peaks = nullptr);
void AddQueueDrops(MetricFamilies& page, const queues::DropCounts& counts);

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_HTTP_METRICS_METRICS_PAGE_QUEUES_H_
