#include "server/partition/local_replica.h"

#include <algorithm>

#include "common/base/error.h"
#include "raft/core/quorum.h"
#include "server/api/defect.h"
#include "server/cluster/cluster_view.h"
#include "server/partition/state_keeper.h"

namespace varve::server {
namespace {

// A follower that lacks no more entries than this keeps up with its leader.
constexpr uint64_t kKeepsUpEntries = 100;

}  // namespace

bool LocalReplica::is_sole_voter() const {
  return raft::IsSoleVoter(core().log().configuration(), self());
}

bool LocalReplica::leader_is_known() const {
  const ReplicaId leader = core().leader();
  return leader == self() ? serving() : !leader.empty();
}

bool LocalReplica::out_of_service() const { return !log().suspicion().ok() && !is_sole_voter(); }

absl::Status LocalReplica::WhyNotServing() const {
  if (out_of_service()) return view().NotLeader(group());
  const ReplicaId leader = core().leader();
  if (leader.empty() || leader == self())
    return MakeError(Reason::OFFSET_NOT_AVAILABLE,
                     "the partition has no leader yet that has committed in its term");
  return view().NotLeader(group());
}

LogBounds LocalReplica::bounds() const {
  const Offset high_watermark =
      Planted(Defect::kReadsUncommitted) ? log().end().next_offset : core().high_watermark();
  Offset last_stable = high_watermark;
  // Read-committed readers wait until the state is current, so a stale value never reaches them.
  if (state().current() && !Planted(Defect::kOpenShown)) {
    if (const auto first = FirstOpenTransaction(state().items()))
      last_stable = std::min(last_stable, std::max(first->first_offset, log().start().offset));
  }
  return {log().start().offset, last_stable, high_watermark};
}

// The durable index comes from the Raft core. A log whose disk has failed keeps the entries that it
// has, including those that the core has replaced since.
Index LocalReplica::foldable_index() const {
  const Index held = std::min(commit_index(), core().durable_index());
  return group() == kMetadataGroup ? std::min(held, durable_commit_) : held;
}

void LocalReplica::NoteDurableCommit(Index committed) {
  durable_commit_ = std::max(durable_commit_, committed);
}

bool LocalReplica::KeepsUp(const raft::Progress& follower) const {
  return follower.state == raft::ProgressState::kReplicate &&
         follower.match + kKeepsUpEntries >= core().commit_index();
}

std::set<ReplicaId> LocalReplica::ReadyReplicas() const {
  std::set<ReplicaId> ready = {self()};
  for (const auto& [id, follower] : core().followers())
    if (KeepsUp(follower) && view().IsLive(id.node)) ready.insert(id);
  return ready;
}

bool LocalReplica::HasReadySuccessor() const {
  const std::set<ReplicaId> ready = ReadyReplicas();
  const auto& voters = core().log().configuration().voters;
  return std::any_of(voters.begin(), voters.end(), [&](const ReplicaId& voter) {
    return voter != self() && ready.contains(voter);
  });
}

void LocalReplica::HandOver() {
  if (core().role() == raft::Role::kLeader) raft().Give(raft::Transfer{});
}

}  // namespace varve::server
