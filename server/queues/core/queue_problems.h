// The reasons why clients of a queue cannot make progress, as its leader sees them.
#ifndef VARVE_SERVER_QUEUES_CORE_QUEUE_PROBLEMS_H_
#define VARVE_SERVER_QUEUES_CORE_QUEUE_PROBLEMS_H_

#include <cstdint>
#include <optional>
#include <string>

#include "common/base/condition.h"
#include "server/queues/core/backlog.h"
#include "server/queues/core/delayed_messages.h"
#include "server/queues/core/queue_settings.h"

namespace varve::server::queues {

pb::QueueProblem MakeProblem(ConditionCode code, std::string cause, int64_t age_ms);

struct ExaminedQueue {
  const QueueContext& context;
  const QueueSettings& settings;
  const Backlog& backlog;
  const DelayedMessages& delayed;
  const pb::QueueFeedStatus& feed;
  std::optional<int64_t> topic_records_lost_ms;
};
// Adds the problems and the topic lag to statistics that have `idle_ms` already. Its cost does not
// grow with the number of messages.
void DescribeProblems(const ExaminedQueue& queue, int64_t now_ms, pb::QueueStatistics* statistics);
// Only the problems that all queues of a partition share.
void DescribePartitionProblems(const QueueContext& context, int64_t now_ms,
                               pb::QueueStatistics* statistics);

}  // namespace varve::server::queues

#endif  // VARVE_SERVER_QUEUES_CORE_QUEUE_PROBLEMS_H_
