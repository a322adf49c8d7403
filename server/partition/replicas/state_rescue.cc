#include "server/partition/replicas/state_rescue.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "common/log/producer_state.h"
#include "server/partition/producers/state_keeper.h"

namespace varve::server {
namespace {

constexpr Nanos kRescueRetry = kSecond;
// The only replica retries a read that its disk fails for this long.
constexpr Nanos kReadErrorPatience = 120 * kSecond;

}  // namespace

StateRescue::StateRescue(const LocalReplica& replica, raft::GroupPeers* peers,
                         const ReplicaGoal& goal)
    : replica_(replica),
      finder_(replica, peers, goal, /*number=*/1),
      timer_(replica.shard(), replica.clock()) {}

void StateRescue::Stop() {
  finder_.Cancel();
  timer_.Cancel();
}

void StateRescue::Review() {
  const StateKeeper& state = replica_.state();
  if (state.current()) read_errors_since_.reset();
  if (state.failure().ok() || replica_.stopped()) return;
  const std::optional<storage::LogGap> gap = storage::GapOf(state.failure());
  if (replica_.is_sole_voter() && (!gap || OtherMembers(replica_).empty()))
    return ReviewSoleVoter();
  if (!gap || finder_.busy() || saving_ || timer_.armed()) return;
  const Index from = std::clamp(state.folded() + 1, gap->first_index, gap->next_index - 1);
  Search(*gap, from, from);
}

// No other voter can replace this replica, but a read error may pass.
void StateRescue::ReviewSoleVoter() {
  StateKeeper& state = replica_.state();
  if (ReasonOf(state.failure()) != Reason::DISK_FAILED) return Rebuild();
  const MonoTime now = replica_.clock().Now();
  read_errors_since_ = read_errors_since_.value_or(now);
  if (now - *read_errors_since_ >= kReadErrorPatience) return Rebuild();
  if (timer_.armed()) return;
  timer_.Arm(kRescueRetry, [this] {
    if (!replica_.state().failure().ok()) replica_.state().Restart(replica_.commit_index());
  });
}

void StateRescue::Rebuild() {
  if (OtherMembers(replica_).empty()) return replica_.state().BeginWithWhatIsLeft();
  replica_.state().BeginWithWhatIsLeft(
      [this](Index from, Index through, std::function<void(StateRebuilder::Found)> answer) {
        if (!replica_.stopped()) AskForRebuild(from, through, std::move(answer));
      });
}

// The rebuilder may be gone by the time of the answer, and the state may have failed again.
void StateRescue::AskForRebuild(Index from, Index through,
                                std::function<void(StateRebuilder::Found)> answer) {
  finder_.Find(from, through, [this, from, answer = std::move(answer)](EntryFinder::Found found) {
    // A compacted entry no longer says who produced it, so the state must wait for the repair.
    const bool thinner = found.consistent_from >= from && replica_.log().consistent_from() < from;
    if (found.silent || thinner) {
      return timer_.Arm(kRescueRetry, [this, answer] {
        answer(std::nullopt);
        Review();
      });
    }
    answer(std::move(found.entries));
    Review();
  });
}

void StateRescue::Search(const storage::LogGap& gap, Index from, Index index) {
  finder_.Find(index, gap.next_index - 1,
               [this, gap, from, index](const EntryFinder::Found& found) {
                 OnFound(gap, from, index, found);
               });
}

void StateRescue::OnFound(const storage::LogGap& gap, Index from, Index index,
                          const EntryFinder::Found& found) {
  if (storage::GapOf(replica_.state().failure()) != gap) return Review();
  if (found.silent) return RetryLater();
  if (!found.entries.empty()) {
    // A compacted entry no longer says who produced it, so the state must wait for the repair.
    if (found.consistent_from >= index || !Continue(gap, from, found.entries)) RetryLater();
    return;
  }
  if (index + 1 < gap.next_index) return Search(gap, from, index + 1);
  // This fails if there is no state to continue, or if the gap reaches beyond the commit index.
  if (!Continue(gap, from, {})) Rebuild();
}

// The keeper then stops at the next damaged entry, about which the replicas are asked in turn.
bool StateRescue::Continue(const storage::LogGap& gap, Index from,
                           const std::vector<Entry>& entries) {
  const Index next = entries.empty() ? gap.next_index : entries.front().header.first_index;
  const Offset next_offset = entries.empty() ? gap.next_offset : entries.front().header.base_offset;
  const Index last = entries.empty() ? next - 1 : entries.back().header.last_index;
  const std::optional<Term> term = replica_.log().TermAt(next - 1);
  if (!term || replica_.state().folded() + 1 != from || next < from ||
      last > replica_.foldable_index())
    return false;
  const StatePosition before_entries{replica_.group(), next - 1, *term, next_offset};
  DerivedState state(replica_.group(), AllStateFolds());
  // Offsets within a gap are not known, so a skip counts from its beginning.
  state.StartAt(
      next == from ? before_entries
                   : StatePosition{replica_.group(), gap.first_index - 1, *term, gap.first_offset});
  state.ResumeAt(state.position(), replica_.state().items());
  if (next > from) SkipLostEntries(before_entries, replica_.log().start().offset, &state);
  for (const Entry& entry : entries)
    if (!state.Apply(entry).ok()) return false;
  saving_ = true;
  replica_.log().SaveState(state.position(), state.Encode(),
                           replica_.Guard([this](const absl::Status& saved) {
                             saving_ = false;
                             if (replica_.stopped() || replica_.state().failure().ok()) return;
                             if (!saved.ok()) return RetryLater();
                             replica_.state().Restart(replica_.commit_index());
                           }));
  return true;
}

void StateRescue::RetryLater() {
  timer_.Arm(kRescueRetry, [this] { Review(); });
}

}  // namespace varve::server
