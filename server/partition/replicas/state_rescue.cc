#include "server/partition/replicas/state_rescue.h"

#include <utility>

#include "common/log/producer_state.h"
#include "server/partition/producers/state_keeper.h"
#include "storage/lost_entries.h"

namespace varve::server {
namespace {

constexpr Nanos kRescueRetry = kSecond;
// A replica that is down holds up the partition this long, because it may have the entries.
constexpr Nanos kRescuePatience = 20 * kSecond;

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
  if (replica_.state().failure().ok()) return silent_since_.reset();
  const std::optional<storage::LogGap> gap = storage::GapOf(replica_.state().failure());
  if (!gap || replica_.stopped() || finder_.busy() || saving_ || timer_.armed()) return;
  finder_.Find(
      gap->first_index, gap->next_index - 1,
      [this, index = gap->first_index](const EntryFinder::Found& found) { OnFound(index, found); });
}

void StateRescue::OnFound(Index index, const EntryFinder::Found& found) {
  const std::optional<storage::LogGap> gap = storage::GapOf(replica_.state().failure());
  if (!gap || gap->first_index != index) return Review();
  if (!found.entries.empty()) {
    // A compacted entry no longer says who produced it, so the state must wait for the repair.
    if (found.consistent_from >= index || !ContinueWith(found.entries)) RetryLater();
    return;
  }
  const MonoTime now = replica_.clock().Now();
  silent_since_ = silent_since_.value_or(now);
  if (found.silent && now - *silent_since_ < kRescuePatience) return RetryLater();
  replica_.state().BeginWithWhatIsLeft();
}

// The damage may end inside what another replica has; the keeper then stops at the same gap again.
bool StateRescue::ContinueWith(const std::vector<Entry>& entries) {
  const EntryHeader& first = entries.front().header;
  const std::optional<Term> term = replica_.log().TermAt(first.first_index - 1);
  if (!term || replica_.state().folded() + 1 != first.first_index ||
      entries.back().header.last_index > replica_.foldable_index())
    return false;
  DerivedState state(replica_.group(), AllStateFolds());
  state.StartAt({replica_.group(), first.first_index - 1, *term, first.base_offset});
  state.ResumeAt(state.position(), replica_.state().items());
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
