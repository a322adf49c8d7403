#include "server/partition/leadership_policy.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "server/cluster/clock_watch.h"
#include "server/cluster/cluster_view.h"
#include "server/partition/producers/state_keeper.h"

namespace varve::server {

absl::Status LeadershipPolicy::TransferTo(NodeId node, const char* why) {
  if (!replica_.serving()) return replica_.WhyNotServing();
  if (node == replica_.self().node) return absl::OkStatus();
  const Configuration& now = replica_.core().log().configuration();
  for (const auto& [id, follower] : replica_.core().followers()) {
    const bool votes = std::find(now.voters.begin(), now.voters.end(), id) != now.voters.end();
    if (id.node != node || !votes) continue;
    if (!replica_.KeepsUp(follower) || !replica_.view().IsLive(node))
      return MakeError(Reason::OVERLOADED, "the replica of group ", replica_.group(), " on node ",
                       node, " lags and cannot take over yet");
    requested_ = {replica_.leader_epoch(), replica_.clock().Now(), why};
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

void LeadershipPolicy::SetDraining(bool draining, const char* why) {
  drain_reason_ = why;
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

std::string_view LeadershipPolicy::WhyResigned(Term led) const {
  // The Raft core has given up an older transfer.
  constexpr Nanos kLongestTransfer = 3 * kSecond;
  const raft::Core& core = replica_.core();
  if (!directory_.health().ok()) return "the broker's disk has failed";
  if (!replica_.log().suspicion().ok()) return "the replica may have lost acknowledged data";
  if (std::ranges::count(core.configurations().committed.configuration.voters, core.self()) == 0)
    return "the replica is no longer a voter";
  if (draining_) return drain_reason_;
  if (disk_slow_) return "the broker's disk is slower than those of the other replicas";
  if (!fold_failure_.ok() || !replica_.state().failure().ok())
    return "the replica cannot apply its log";
  if (core.term() == led) return "a majority of the replicas stopped answering or storing entries";
  if (core.vote() == core.self()) return "the log's new history requires a higher term";
  if (requested_.term == led && replica_.clock().Now() - requested_.at < kLongestTransfer)
    return requested_.reason;
  // In each of these states, a leader hands over as soon as it can.
  if (!clock_watch_.Off().empty()) return "the broker's wall clock is off";
  if (core.room() != raft::Room::kFree) return "the broker's disk is full";
  if (!replica_.log().damaged_ranges().empty()) return "the replica is damaged";
  return "another replica began an election";
}

}  // namespace varve::server
