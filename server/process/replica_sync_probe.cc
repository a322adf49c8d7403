#include "server/process/replica_sync_probe.h"

#include <chrono>
#include <condition_variable>
#include <mutex>
#include <string_view>
#include <utility>

#include "server/broker/broker.h"
#include "server/partition/partition.h"
#include "server/partition/partition_host.h"
#include "server/service/catch_up_check.h"

namespace varve::server {
namespace {

constexpr std::chrono::seconds kSyncProbeInterval{1};
constexpr std::chrono::milliseconds kSyncProbeTimeout{500};
constexpr std::string_view kNotChecked = "the replicas have not been checked yet";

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

void CheckInSync(PartitionHost& partitions, const CatchUpCheck::Done& done) {
  const auto found = std::make_shared<std::pair<std::mutex, std::string_view>>();
  partitions.ForEach(
      [found](const Partition& partition) {
        const std::string_view problem = SyncProblemOf(partition);
        if (problem.empty()) return;
        const std::lock_guard guard(found->first);
        found->second = problem;
      },
      [found, done] { done(found->second); });
}

}  // namespace

struct ReplicaSyncProbe::State {
  std::mutex mutex;
  std::condition_variable answered;
  std::chrono::steady_clock::time_point started;
  bool pending = false;
  std::string_view problem = kNotChecked;
  std::shared_ptr<CatchUpCheck> catch_up;
};

ReplicaSyncProbe::ReplicaSyncProbe(Question question)
    : question_(question), state_(std::make_shared<State>()) {}

std::string ReplicaSyncProbe::FindProblem(Broker& broker) {
  std::unique_lock lock(state_->mutex);
  const auto now = std::chrono::steady_clock::now();
  if (!state_->pending && now >= state_->started + kSyncProbeInterval) {
    state_->started = now;
    state_->pending = true;
    if (question_ == Question::kCaughtUp && state_->catch_up == nullptr)
      state_->catch_up =
          std::make_shared<CatchUpCheck>(broker.partitions(), broker.catalogue(), RealClock(),
                                         broker.directory().identity().node, broker.peer_client());
    const std::shared_ptr<CatchUpCheck> check = state_->catch_up;
    const auto done = [state = state_, check](std::string_view problem) {
      const std::lock_guard guard(state->mutex);
      if (state->catch_up == check) state->problem = problem;
      state->pending = false;
      state->answered.notify_all();
    };
    lock.unlock();  // An idle shard's task may run on this thread.
    check != nullptr ? check->Run(done) : CheckInSync(broker.partitions(), done);
    lock.lock();
  }
  const bool complete = state_->answered.wait_until(lock, state_->started + kSyncProbeTimeout,
                                                    [this] { return !state_->pending; });
  // Other brokers may always take longer to answer, so the previous result stands in.
  return std::string(complete || question_ == Question::kCaughtUp ? state_->problem
                                                                  : "a shard is busy");
}

void ReplicaSyncProbe::Reset() {
  std::unique_lock lock(state_->mutex);
  const std::shared_ptr<CatchUpCheck> check = std::exchange(state_->catch_up, nullptr);
  state_->problem = kNotChecked;
  lock.unlock();
  if (check != nullptr) check->Close();
}

}  // namespace varve::server
