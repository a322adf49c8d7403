// Time: election timeouts, and what a leader does and checks as time passes.
#include <algorithm>
#include <utility>

#include "raft/core/core.h"
#include "raft/core/defect.h"
#include "raft/core/quorum.h"

namespace varve::raft {

void Core::DrawElectionTimeout() {
  election_elapsed_ = 0;
  timeout_of_start_ = false;
  election_timeout_ = fixed_timeout_
                          ? *fixed_timeout_
                          : options_.election_ticks + random_->Below(options_.election_ticks);
}

void Core::FixElectionTimeout(uint64_t ticks) {
  fixed_timeout_ = ticks;
  election_timeout_ = ticks;
  timeout_of_start_ = false;
}

// The leader of this term speaks: no reason to campaign, nor to help others to.
void Core::HearLeader() {
  if (deaf_ticks_ > 0) return;
  // The start is over (docs/internals/design-notes.md).
  if (std::exchange(timeout_of_start_, false)) election_timeout_ /= 2;
  election_elapsed_ = 0;
  ticks_without_leader_ = 0;
  made_way_ = false;
}

void Core::On(const Tick& tick) {
  if (tick.n == 0) return;
  TickPendingAside(tick.n);
  if (leadership_) {
    CountSkippedTicks(tick.skipped);
    return TickLeader(tick.n);
  }
  const uint64_t before = election_elapsed_;
  // A candidate cannot win with a vote that is still on its way to the voter's disk.
  const bool is_voting = role_ == Role::kFollower && !vote().empty() && !HardStateIsDurable();
  if (!is_voting) election_elapsed_ += tick.n;
  ticks_without_leader_ += tick.n;
  deaf_ticks_ -= std::min(deaf_ticks_, tick.n);
  if (Planted(Defect::kTimersOf32Bits)) WronglyWrapTimers();
  if (!MayCampaign()) return;
  // A sole voter waits for nobody: its first tick is its election timeout.
  if (IsSoleVoter(log_.configuration(), options_.self) || election_elapsed_ >= election_timeout_) {
    if (role_ == Role::kCandidate && !HardStateIsDurable()) return;  // its own disk is late
    return StartElection(/*forced=*/false);
  }
  // Who refused may have heard a leader shortly before this replica did, or not at all.
  const uint64_t pause = options_.ask_again_ticks;
  if (pause > 0 && before / pause != election_elapsed_ / pause) AskAgain();
}

bool Core::IsAbsent(const Progress& follower) const {
  return follower.ticks_silent >= uint64_t{4} * options_.election_ticks;
}

std::optional<uint64_t> Core::TicksUntilFloorIsFreed() const {
  std::optional<uint64_t> first;
  for (const auto& [id, follower] : followers()) {
    if (!IsAbsent(follower) || follower.ticks_silent >= options_.floor_silence_ticks) continue;
    const uint64_t left = options_.floor_silence_ticks - follower.ticks_silent;
    first = std::min(first.value_or(left), left);
  }
  return first;
}

void Core::CountSkippedTicks(uint64_t skipped) {
  if (skipped == 0) return;
  for (auto& [id, follower] : leadership_->followers) {
    if (!IsAbsent(follower)) continue;
    follower.ticks_silent += skipped;
    follower.ticks_no_news += skipped;
  }
}

void Core::TickLeader(uint64_t n) {
  leadership_->commits_due = true;
  for (auto& [id, follower] : leadership_->followers) {
    follower.ticks_silent += n;
    if (IsAbsent(follower)) RaiseFloor();  // A quiescent group may get no further tick.
    follower.ticks_no_news += n;
    follower.ticks_not_syncing =
        static_cast<uint32_t>(std::min<uint64_t>(follower.ticks_not_syncing + n, UINT32_MAX));
    follower.ticks_owed = follower.owes_answer() ? follower.ticks_owed + n : 0;
  }
  if (LeadershipHasFailed(n)) {
    const bool has_room = majority_has_room();
    // Who hears this leader although it hears nobody would wait for another timeout.
    const auto successor = BestSuccessor(/*ticks=*/UINT64_MAX);
    if (successor && has_room) Send(*successor, TimeoutNow{});
    BecomeFollower(hard_state_.term, {});
    // What waits here would stop the next leadership, too: those without it are to go first.
    if (!has_room) election_timeout_ *= 2;
    return;
  }
  if (leadership_->transfer_to) {
    leadership_->transfer_elapsed += n;
    const bool over = leadership_->transfer_elapsed >= options_.election_ticks;
    if (over && !Planted(Defect::kTransferNeverEnds)) {
      leadership_->transfer_to.reset();
      const bool alone = IsSoleVoter(log_.configuration(), options_.self);
      if (disk_slow_ && !alone) return BecomeFollower(hard_state_.term, {});
    }
  }
  leadership_->heartbeat_elapsed += n;
  if (leadership_->heartbeat_elapsed >= options_.heartbeat_ticks) SendHeartbeats(/*to_all=*/false);
}

// Two ways to lose the right to lead: no majority is heard of; or entries wait and for two silence
// timeouts, nothing was committed and no majority took or was syncing anything, though it may well
// answer heartbeats (raft traps 5 and 41). The latter only where the others could go on alone: they
// lack those entries, so that none of them gets this replica's vote. It would lead again, behind a
// barrier that waits as well, and serve no reads.
bool Core::LeadershipHasFailed(uint64_t n) {
  const uint64_t long_silence = uint64_t{4} * options_.election_ticks;
  auto& followers = leadership_->followers;
  const auto others_where = [&](bool with_itself, auto&& alive) {
    return HasMajority(log_.configuration(), [&](ReplicaId replica) {
      if (replica == options_.self) return with_itself;
      const auto found = followers.find(replica);
      return found != followers.end() && alive(found->second);
    });
  };
  const auto majority_where = [&](auto&& alive) {
    return others_where(!Planted(Defect::kQuorumWithoutItself), alive);
  };
  const bool waiting = commit_index() < log_.last_index();
  leadership_->ticks_no_commit = waiting ? leadership_->ticks_no_commit + n : 0;
  if (leadership_->ticks_no_commit >= long_silence && !Planted(Defect::kStalledEntriesUnnoticed) &&
      !majority_where([&](const Progress& p) { return p.ticks_undelivered() < long_silence; }) &&
      others_where(false,
                   [&](const Progress& p) { return p.ticks_silent < options_.election_ticks; })) {
    return true;
  }
  leadership_->quorum_elapsed += n;
  if (!options_.check_quorum || leadership_->quorum_elapsed < options_.election_ticks) return false;
  leadership_->quorum_elapsed = 0;
  const bool alive = majority_where([](const Progress& p) { return p.active; });
  for (auto& [id, follower] : followers) follower.active = false;
  return !alive;
}

}  // namespace varve::raft
