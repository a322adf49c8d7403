// The commit rule.
#include <algorithm>
#include <utility>

#include "raft/core/core.h"
#include "raft/core/defect.h"
#include "raft/core/quorum.h"

namespace varve::raft {

Index Core::HeldBy(ReplicaId voter) const {
  if (voter == options_.self) {
    return Planted(Defect::kLeaderCountsUndurable) ? log_.last_index() : durable_index_;
  }
  const auto found = leadership_->followers.find(voter);
  return found == leadership_->followers.end() ? Index{} : found->second.match;
}

// Never beyond the own end: a leader exposes nothing that it has not appended itself. Its own disk
// need not have it, when those of a majority have.
void Core::AdvanceCommit() {
  const auto held_by = [this](ReplicaId voter) { return HeldBy(voter); };
  Index index = CommittableIndex(log_.configuration(), held_by, leadership_->barrier);
  if (PlantedWrongVoters()) index = WrongCommittableIndex();
  index = std::min(index, log_.last_index());
  if (index > commit_index()) CommitThrough(index);
}

void Core::AnnounceCommits() {
  if (leadership_) leadership_->announces_commits = true;
}

void Core::CommitThrough(Index index) {
  if (index <= commit_index()) return;
  const bool configuration_committed = log_.CommitThrough(index);
  if (configuration_committed) configurations_changed_ = true;
  effects_.committed = index;
  AnswerProposals(index);
  if (!leadership_) return;
  leadership_->ticks_no_commit = 0;
  const bool confirms = !leadership_->confirmed && index >= leadership_->barrier;
  if (confirms) {
    leadership_->confirmed = true;
    effects_.leadership_confirmed = true;
    for (const ReadId read : std::exchange(leadership_->early_reads, {})) BeginRead(read);
  }
  // What decides who leads is told at once: to those who are removed, who hear nothing later, and
  // to a former leader that has yet to answer for its last entries.
  if (confirms || configuration_committed) leadership_->commits_due = true;
  const bool finds = confirms && !Planted(Defect::kJointNeverLeft);
  if (configuration_committed || finds) OnConfigurationCommitted();
}

}  // namespace varve::raft
