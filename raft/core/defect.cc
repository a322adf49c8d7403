// The wrong computations of the planted defects.
#include "raft/core/defect.h"

#include <algorithm>

#include "raft/core/core.h"
#include "raft/core/quorum.h"

namespace varve::raft {

Index Core::WrongCommittableIndex() const {
  const Configuration& right = log_.configuration();
  Configuration wrong;
  wrong.voters = right.voters;
  if (Planted(Defect::kLearnerCounted))
    wrong.voters.insert(wrong.voters.end(), right.learners.begin(), right.learners.end());
  if (Planted(Defect::kRemovedLeaderCountsItself)) {
    if (IsVoter(options_.self))
      wrong = right;
    else
      wrong.voters.push_back(options_.self);
  }
  const auto held_by = [this](ReplicaId voter) { return HeldBy(voter); };
  return CommittableIndex(wrong, held_by, leadership_->barrier);
}

bool Core::WrongHasWon() const {
  Configuration counted = log_.configuration();
  if (Planted(Defect::kJointByOneSide)) counted.outgoing.clear();
  return HasMajority(counted, [this](ReplicaId voter) {
    if (!Planted(Defect::kReplicaEpochIgnored)) return votes_.contains(voter);
    return std::any_of(votes_.begin(), votes_.end(),
                       [&](ReplicaId vote) { return vote.node == voter.node; });
  });
}

ReplicaId Core::WrongFollowerFor(ReplicaId sender) const {
  if (leadership_->followers.contains(sender)) return sender;
  for (const auto& [id, progress] : leadership_->followers)
    if (id.node == sender.node) return id;
  return sender;
}

bool Core::WrongWindowIsFull(const Progress& progress, const std::vector<Entry>& entries) const {
  size_t bytes = progress.window.bytes();
  for (const Entry& entry : entries) bytes += entry.header.frame_bytes();
  return bytes > options_.window_bytes;
}

void Core::WronglyCompleteWrites() {
  while (!outstanding_.empty()) {
    const OutstandingWrite write = outstanding_.front();
    outstanding_.pop_front();
    ApplyDurable(write);
  }
}

void Core::WronglyTruncateAfter(Index last) {
  if (last < log_.last_index() && last >= commit_index()) TruncateFrom(last + 1);
}

void Core::WronglyAcknowledge() {
  AppendReply reply;
  reply.report = Report();
  reply.report.match = proven_;
  Send(leader_, reply);
}

void Core::WronglyLoadTail() {
  effects_.loads.push_back({options_.self, commit_index() + 1, options_.max_append_bytes});
}

void Core::WronglyWrapTimers() {
  election_elapsed_ = static_cast<uint32_t>(election_elapsed_);
  ticks_without_leader_ = static_cast<uint32_t>(ticks_without_leader_);
}

}  // namespace varve::raft
