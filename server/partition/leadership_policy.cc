#include "server/partition/leadership_policy.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "server/cluster/clock_watch.h"
#include "server/cluster/cluster_view.h"
#include "server/partition/producers/state_keeper.h"

namespace varve::server {

absl::Status LeadershipPolicy::TransferTo(NodeId node) {
  if (!replica_.serving()) return replica_.WhyNotServing();
  if (node == replica_.self().node) return absl::OkStatus();
  const Configuration& now = replica_.core().log().configuration();
  for (const auto& [id, follower] : replica_.core().followers()) {
    const bool votes = std::find(now.voters.begin(), now.voters.end(), id) != now.voters.end();
    if (id.node != node || !votes) continue;
    if (!replica_.KeepsUp(follower) || !replica_.view().IsLive(node))
      return MakeError(Reason::OVERLOADED, "the replica of group ", replica_.group(), " on node ",
                       node, " lags and cannot take over yet");
    replica_.raft().Give(raft::Transfer{id});
    return absl::OkStatus();
  }
  return MakeError(Reason::INVALID_REQUEST, "node ", node, " has no voter of group ",
                   replica_.group());
}

bool LeadershipPolicy::has_successor() const {
  const raft::Core& core = replica_.core();
  if (replica_.stopped() || core.role() != raft::Role::kLeader) return false;
  const auto& voters = core.log().configuration().voters;
  return std::any_of(voters.begin(), voters.end(), [&](const ReplicaId& voter) {
    const auto follower = core.followers().find(voter);
    return follower != core.followers().end() && replica_.view().IsLive(voter.node) &&
           follower->second.state == raft::ProgressState::kReplicate;
  });
}

absl::Status LeadershipPolicy::WouldLead() const {
  if (absl::Status suspect = replica_.log().suspicion(); !suspect.ok()) return suspect;
  if (draining_ || disk_slow_ || replica_.stopped())
    return MakeError(Reason::OVERLOADED, "the broker ",
                     draining_    ? "drains"
                     : disk_slow_ ? "has a disk that stalls"
                                  : "is stopping");
  const absl::Status& unfolded = fold_failure_.ok() ? replica_.state().failure() : fold_failure_;
  if (!unfolded.ok())
    return MakeError(Reason::OVERLOADED, "the log of group ", replica_.group(),
                     " cannot be applied here: ", MessageOf(unfolded));
  VARVE_RETURN_IF_ERROR(clock_watch_.AdmitData());
  return directory_.Admit(storage::SpaceClass::kData);
}

void LeadershipPolicy::SetDiskSlow(bool slow) {
  disk_slow_ = slow;
  UpdateCore();
}

void LeadershipPolicy::SetDraining(bool draining) {
  draining_ = draining;
  UpdateCore();
}

void LeadershipPolicy::NoteFoldFailure(absl::Status why) {
  fold_failure_ = std::move(why);
  UpdateCore();
}

// A leader whose state machine has failed still replicates, and a lagging voter can catch up only
// from a leader. So the leader stays until a successor is ready. The state machine retries every
// second and reports each failure, which runs this check again.
void LeadershipPolicy::UpdateCore() {
  const bool is_needed =
      replica_.core().role() == raft::Role::kLeader && !replica_.HasReadySuccessor();
  const bool unfolded = !fold_failure_.ok() && !is_needed;
  replica_.raft().Give(
      raft::DiskSlow{disk_slow_ || draining_ || !replica_.state().failure().ok() || unfolded});
}

}  // namespace varve::server
