// OffsetChecker: after a recovery, asks the partitions' leaders where the former history ends, and
// has the groups of one coordinator moved back there.
#ifndef VARVE_SERVER_COORDINATOR_OFFSET_CHECKER_H_
#define VARVE_SERVER_COORDINATOR_OFFSET_CHECKER_H_

#include <string>
#include <vector>

#include "common/env/await.h"
#include "server/cluster/cluster_view.h"
#include "server/coordinator/cursor_updater.h"
#include "server/groups/group_histories.h"
#include "server/partition/log/shard_timer.h"
#include "server/partition/state_machine/decision_log.h"

namespace varve::server {

class Catalogue;

// It passes regularly over the groups in memory. No client depends on that pass, because each
// request for offsets checks its group first. Confined to the coordinator's shard.
class OffsetChecker {
 public:
  struct Parts {
    DecisionLog<GroupCore>& log;
    Executor& shard;
    const Clock& clock;
    const Catalogue& catalogue;
    EventSink& events;
    LeaderLookUp look_up;
  };
  // All references outlive it.
  explicit OffsetChecker(Parts parts) : parts_(std::move(parts)) {}

  // Call after each round of decisions. The checker has no timer while there are no groups.
  void Wake();
  void Stop();

  // Checks the group's offsets, and then runs `then`, possibly within this call. An offset whose
  // leader has not answered stays unchecked.
  void Check(std::string group, Task then);
  // The same, but only if a commit has just asked for a check.
  void CheckIfDue(std::string group, Task then);

 private:
  Async<void> Pass();
  AsyncStatus CheckGroup(std::string group);
  Async<std::vector<LookUpResult>> AskLeaders(const std::vector<HistoryQuestion>& questions);
  AsyncStatus Apply(const std::string& group, const std::vector<HistoryQuestion>& questions,
                    const std::vector<LookUpResult>& results);

  const Parts parts_;
  bool stopped_ = false;
  ShardTimer timer_{parts_.shard, parts_.clock};
  Async<void> pass_;
  AsyncScope scope_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_COORDINATOR_OFFSET_CHECKER_H_
