// The part of `varve doctor` that names queues that nobody drains.
#include <algorithm>

#include "client/cli/cluster_output.h"
#include "client/cli/queue_commands.h"
#include "client/cli/queue_output.h"
#include "common/base/condition.h"
#include "common/base/strings.h"
#include "common/base/text.h"
#include "varve/queue.h"

namespace varve::cli {
namespace {

// As long as doctor waits for one broker.
constexpr std::chrono::seconds kQueueCheckTimeout{3};

Condition NotDrainedCondition(const QueueDescription& queue) {
  const ConditionInfo& info = InfoOf(ConditionCode::kQueueNotDrained);
  const QueueStatistics& now = queue.statistics;
  const std::string why =
      now.consumers == 0 ? "no consumer"
                         : StrCat("its consumers hold ", now.unacknowledged, " and take no more");
  Condition condition;
  condition.code = info.name;
  condition.severity = NameOf(info.severity);
  condition.age_ms = now.stalled_ms;
  condition.cause = StrCat("queue ", QuoteText(queue.name), " has ", MessageCountText(now.ready),
                           " ready, and ", why);
  condition.advice = info.advice;
  return condition;
}

}  // namespace

void CheckQueues(const GlobalOptions& global, std::chrono::nanoseconds patience,
                 ClusterStatus& cluster) {
  // A listing needs the leader of every partition of @queues.
  if (std::ranges::any_of(cluster.conditions, [](const Condition& condition) {
        return condition.code == InfoOf(ConditionCode::kLeaderless).name;
      }))
    return;
  GlobalOptions quick = global;
  quick.timeout = std::min<std::chrono::nanoseconds>(global.timeout, kQueueCheckTimeout);
  const Result<Client> client = Connect(quick);
  if (!client.ok()) return;
  const Result<std::vector<QueueDescription>> queues = QueueClient(*client).List();
  if (!queues.ok()) {
    if (queues.status().reason() != "UNSUPPORTED_FEATURE")
      Note(global, StrCat("note: queues were not checked: ", queues.status().message()));
    return;
  }
  for (const QueueDescription& queue : *queues) {
    const std::chrono::milliseconds stalled(queue.statistics.stalled_ms);
    if (stalled.count() > 0 && stalled >= patience)
      cluster.conditions.push_back(NotDrainedCondition(queue));
  }
}

}  // namespace varve::cli
