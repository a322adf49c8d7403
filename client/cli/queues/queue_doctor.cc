// The part of `varve doctor` that checks the queues.
#include <algorithm>

#include "client/cli/core/hidden_names.h"
#include "client/cli/queues/queue_commands.h"
#include "common/base/findings.h"
#include "common/base/strings.h"
#include "common/base/text.h"
#include "varve/queue.h"

namespace varve::cli {
namespace {

// As long as doctor waits for one broker.
constexpr std::chrono::seconds kQueueCheckTimeout{3};

}  // namespace

void CheckQueues(const GlobalOptions& global, std::chrono::nanoseconds patience,
                 ClusterStatus& cluster) {
  if (!CanListQueues(cluster.conditions)) return;
  GlobalOptions quick = global;
  quick.timeout = std::min<std::chrono::nanoseconds>(global.timeout, kQueueCheckTimeout);
  const Result<Client> client = Connect(quick);
  if (!client.ok()) return;
  const Result<std::vector<QueueDescription>> queues = QueueClient(*client).ListAll();
  if (!queues.ok()) {
    AddUnlistedQueues(ReasonNamed(queues.status().reason()), cluster.conditions);
    Note(global, StrCat("note: queues were not checked: ", queues.status().message()));
    return;
  }
  if (!global.quiet)
    WarnOfHiddenNames(*client, {AclResource::kQueue}, "*", "some queues may not have been checked");
  for (const QueueDescription& queue : *queues) {
    const QueueStatistics& now = queue.statistics;
    for (const QueueProblem& problem : now.problems)
      AddQueueProblem({queue.name, problem.code, problem.cause, problem.age_ms, queue.virtual_host},
                      cluster.conditions);
    CheckBacklog({queue.name, now.ready, now.unacknowledged, now.consumers,
                  std::chrono::milliseconds(now.stalled_ms), queue.virtual_host},
                 patience, cluster.conditions);
    CheckDeadLetters({queue.name, now.refused_dead_letters,
                      std::chrono::milliseconds(now.refused_dead_letters_ms),
                      now.dead_letter_refusal, queue.virtual_host},
                     patience, cluster.conditions);
  }
}

}  // namespace varve::cli
