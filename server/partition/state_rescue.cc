#include "server/partition/state_rescue.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "common/log/meta_entry.h"
#include "common/log/producer_state.h"
#include "server/partition/producers/state_keeper.h"
#include "storage/lost_entries.h"

namespace varve::server {
namespace {

constexpr Nanos kRescueRetry = kSecond;
// A replica retries a read that its disk fails for this long.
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
  if (finder_.busy() || saving_ || timer_.armed() || !replica_.log().suspicion().ok()) return;
  if (!gap && storage::IsReadFailure(state.failure())) {
    read_errors_since_ = read_errors_since_.value_or(replica_.clock().Now());
    RetryLater();
  }
  if (!gap) return;
  const Index from = std::clamp(state.folded() + 1, gap->first_index, gap->next_index - 1);
  Search(*gap, from, from);
}

bool StateRescue::AwaitsDisk() const {
  return storage::IsReadFailure(replica_.state().failure()) &&
         (!read_errors_since_ || replica_.clock().Now() - *read_errors_since_ < kReadErrorPatience);
}

// No other voter can replace this replica, but a read error may pass and a file may come back.
void StateRescue::ReviewSoleVoter() {
  const absl::Status& failure = replica_.state().failure();
  if (!storage::IsFileMissing(failure)) {
    if (ReasonOf(failure) != Reason::DISK_FAILED) return Rebuild();
    const MonoTime now = replica_.clock().Now();
    read_errors_since_ = read_errors_since_.value_or(now);
    if (now - *read_errors_since_ >= kReadErrorPatience) return Rebuild();
  } else if (const std::optional<storage::LogGap> gap = storage::GapOf(failure)) {
    if (!saving_ && !timer_.armed()) WaitOrBeginBehind(gap->next_index);
    return;
  }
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
  finder_.Find(from, through, [this, from, through, answer = std::move(answer)](auto found) {
    if (found.nowhere() && found.next <= through) return AskForRebuild(found.next, through, answer);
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
  if (found.entries.empty() && storage::IsReadFailure(replica_.state().failure()))
    return RetryLater();
  if (found.silent || (found.nowhere() && storage::IsFileMissing(replica_.state().failure())))
    return WaitOrBeginBehind(gap.next_index);
  if (!found.entries.empty()) {
    // A compacted entry no longer says who produced it, so the state must wait for the repair.
    if (found.consistent_from >= index || !Continue(gap, from, found.entries)) RetryLater();
    return;
  }
  if (found.next < gap.next_index) return Search(gap, from, found.next);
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
  SaveAndRestart(state);
  return true;
}

// A log without producers, transactions or remote segments stays available this way.
void StateRescue::WaitOrBeginBehind(Index index) {
  storage::PartitionLog& log = replica_.log();
  const std::vector<storage::SegmentSpan> segments = log.Segments();
  // The keeper loads no state from within the compacted part.
  const auto behind = std::ranges::lower_bound(segments, std::max(index, log.consistent_from() + 1),
                                               {}, &storage::SegmentSpan::first_index);
  if (behind == segments.end() || behind->first_index > replica_.foldable_index())
    return RetryLater();
  const Index start = behind->first_index;
  saving_ = true;
  log.Read(start, start, 1, replica_.Guard([this, start](const auto& read) {
    saving_ = false;
    if (replica_.stopped() || replica_.state().failure().ok()) return;
    if (storage::GapOf(read.status())) return WaitOrBeginBehind(start + 1);
    const std::optional<Term> term = replica_.log().TermAt(start - 1);
    if (!read.ok() || read->entries.empty() || !term) return RetryLater();
    const Entry& first = read->entries.front();
    const absl::StatusOr<MetaBody> body = DecodeMeta(first.payload());
    const auto* stated = body.ok() ? std::get_if<SegmentStart>(&*body) : nullptr;
    if (stated == nullptr || stated->digest != EmptyStateDigest()) return RetryLater();
    DerivedState state(replica_.group(), AllStateFolds());
    state.StartAt({replica_.group(), start - 1, *term, first.header.base_offset});
    SaveAndRestart(state);
  }));
}

void StateRescue::SaveAndRestart(const DerivedState& state) {
  saving_ = true;
  replica_.log().SaveState(state.position(), state.Encode(),
                           replica_.Guard([this](const absl::Status& saved) {
                             saving_ = false;
                             if (replica_.stopped() || replica_.state().failure().ok()) return;
                             // A disk that cannot read the new file either leads back to the same
                             // gap.
                             if (!saved.ok() || storage::IsReadFailure(replica_.state().failure()))
                               return RetryLater();
                             replica_.state().Restart(replica_.commit_index());
                           }));
}

void StateRescue::RetryLater() {
  timer_.Arm(kRescueRetry, [this] {
    if (!storage::IsReadFailure(replica_.state().failure())) return Review();
    replica_.state().Restart(replica_.commit_index());
  });
}

}  // namespace varve::server
