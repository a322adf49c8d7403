#include "server/queues/core/queue_problems.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "common/base/strings.h"
#include "server/queues/core/queue_limits.h"

namespace varve::server::queues {
namespace {

// A queue whose consumers acknowledge may touch the limit all the time without being stopped.
constexpr int64_t kIdleAtTakenLimitMs = 1'000;
// As long as the alert VarveQueueLostRecords fires.
constexpr int64_t kLostRecordsReportedMs = 3'600'000;

std::string TakenLimitCause(const ExaminedQueue& queue) {
  const TakenMessages& taken = queue.backlog.taken();
  const std::string own = StrCat(taken.count(TakenState::kHeld), " unacknowledged messages, ",
                                 taken.count(TakenState::kWaiting), " that wait for a retry and ",
                                 taken.outbound(), " unsent dead letters");
  const size_t limit = queue.context.taken_limit;
  if (taken.all().size() >= limit)
    return StrCat("it has ", own, ", and the limit of their sum is ", limit);
  return StrCat("the queues of its partition have reached their shared limit of ",
                limit + kExtraTakenPerPartition, " unfinished messages; this queue has ", own);
}

}  // namespace

pb::QueueProblem MakeProblem(ConditionCode code, std::string cause, int64_t age_ms) {
  pb::QueueProblem problem;
  problem.set_code(std::string(InfoOf(code).name));
  problem.set_cause(std::move(cause));
  problem.set_age_ms(std::max<int64_t>(age_ms, 0));
  return problem;
}

void DescribePartitionProblems(const QueueContext& context, int64_t now_ms,
                               pb::QueueStatistics* statistics) {
  if (context.room.ok()) return;
  *statistics->add_problems() =
      MakeProblem(ConditionCode::kQueuePublishersBlocked, std::string(MessageOf(context.room)),
                  now_ms - context.blocked_since_ms);
}

void DescribeProblems(const ExaminedQueue& queue, int64_t now_ms, pb::QueueStatistics* statistics) {
  const auto add = [statistics](ConditionCode code, std::string cause, int64_t age_ms) {
    *statistics->add_problems() = MakeProblem(code, std::move(cause), age_ms);
  };
  statistics->set_topic_lag(queue.feed.lag());
  statistics->set_topic_lag_ms(queue.feed.lag_ms());
  if (queue.feed.has_problem()) *statistics->add_problems() = queue.feed.problem();
  if (const std::optional<int64_t> lost_ms = queue.topic_records_lost_ms;
      lost_ms && now_ms - *lost_ms < kLostRecordsReportedMs)
    add(ConditionCode::kQueueLostRecords,
        StrCat("its topic has deleted records before they were copied, ",
               statistics->counters().topic_records_lost(), " since the queue was created"),
        now_ms - *lost_ms);
  DescribePartitionProblems(queue.context, now_ms, statistics);

  const TakenMessages& taken = queue.backlog.taken();
  if (!queue.backlog.MayTakeMore() && queue.backlog.ready() > 0 &&
      taken.count(TakenState::kReady) == 0 && statistics->idle_ms() >= kIdleAtTakenLimitMs)
    add(ConditionCode::kQueueUnacknowledgedLimit, TakenLimitCause(queue), statistics->idle_ms());
  if (const size_t count = taken.unreadable() + queue.delayed.unreadable(); count > 0)
    add(ConditionCode::kQueueMessagesUnreadable,
        StrCat(count, count == 1 ? " message" : " messages", " cannot be read from the log"), 0);
  if (!queue.settings.delivery_limit && !taken.looping().empty()) {
    const Taken& first = *taken.Find(*taken.looping().begin());
    std::string cause =
        StrCat("a message was delivered ", first.deliveries, " times without an acknowledgement");
    if (taken.looping().size() > 1)
      cause += StrCat(", and ", taken.looping().size() - 1, " more at least ",
                      TakenMessages::kLoopingDeliveries, " times");
    add(ConditionCode::kQueueRedeliveryLoop, std::move(cause), now_ms - first.message.enqueued_ms);
  }
}

}  // namespace varve::server::queues
