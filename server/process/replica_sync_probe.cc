#include "server/process/replica_sync_probe.h"

#include <chrono>
#include <condition_variable>
#include <mutex>
#include <string_view>

#include "server/partition/partition.h"
#include "server/partition/partition_host.h"

namespace varve::server {
namespace {

constexpr std::chrono::seconds kSyncProbeInterval{1};
constexpr std::chrono::milliseconds kSyncProbeTimeout{500};

std::string_view SyncProblemOf(const Partition& partition) {
  const raft::Core& core = partition.core();
  if (!partition.suspicion().ok()) return "a replica is being repaired";
  if (core.leader().empty()) return "a partition has no leader";
  if (core.role() != raft::Role::kLeader) return "";
  if (partition.VotersOutOfSync() > 0) return "a partition is under-replicated";
  // A wiped replica is a learner until it has caught up. The metadata partition has permanent
  // learners, but its number of voters is odd unless one is being replaced.
  const Configuration& members = core.log().configuration();
  const bool copying = partition.group() == kMetadataGroup ? members.voters.size() % 2 == 0
                                                           : !members.learners.empty();
  const bool changing = core.configurations().uncommitted || !members.outgoing.empty();
  return copying || changing ? "a replica is being copied" : "";
}

}  // namespace

struct ReplicaSyncProbe::State {
  std::mutex mutex;
  std::condition_variable answered;
  std::chrono::steady_clock::time_point started;
  bool pending = false;
  std::string_view problem;
};

ReplicaSyncProbe::ReplicaSyncProbe() : state_(std::make_shared<State>()) {}

std::string ReplicaSyncProbe::FindProblem(PartitionHost& partitions) {
  std::unique_lock lock(state_->mutex);
  const auto now = std::chrono::steady_clock::now();
  if (!state_->pending && now >= state_->started + kSyncProbeInterval) {
    state_->started = now;
    state_->pending = true;
    state_->problem = "";
    lock.unlock();  // An idle shard's task may run on this thread.
    partitions.ForEach(
        [state = state_](const Partition& partition) {
          const std::string_view problem = SyncProblemOf(partition);
          if (problem.empty()) return;
          const std::lock_guard guard(state->mutex);
          state->problem = problem;
        },
        [state = state_] {
          const std::lock_guard guard(state->mutex);
          state->pending = false;
          state->answered.notify_all();
        });
    lock.lock();
  }
  const bool complete = state_->answered.wait_until(lock, state_->started + kSyncProbeTimeout,
                                                    [this] { return !state_->pending; });
  return std::string(complete ? state_->problem : "a shard is busy");
}

}  // namespace varve::server
