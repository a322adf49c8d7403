#include "server/cluster/readiness.h"

#include <set>

#include "raft/core/quorum.h"

namespace varve::server {

bool IsCutOff(const Configuration& members, absl::FunctionRef<PeerContact(NodeId)> contact) {
  std::set<NodeId> connected;
  std::set<NodeId> silent;
  for (const auto* replicas : {&members.voters, &members.outgoing, &members.learners}) {
    for (const ReplicaId& replica : *replicas) {
      const PeerContact state = contact(replica.node);
      if (state == PeerContact::kConnected) connected.insert(replica.node);
      if (state == PeerContact::kSilent) silent.insert(replica.node);
    }
  }
  return silent.size() >= connected.size() &&
         raft::HasMajority(members, [&](ReplicaId voter) { return silent.contains(voter.node); });
}

bool Readiness::IsOverdue(size_t position) const {
  return position < missing_.size() && missing_[position].due <= now_;
}

Readiness::State Readiness::Update(const Observation& seen) {
  now_ += kInterval;
  if (!seen.cut_off) contact_due_ = now_ + kPatience;
  // Without a controller nobody can catch up, and that must not stop a broker that serves.
  if (seen.newest == Index{} && state_ == State::kCurrent) missing_.clear();
  // What a broker has missed while it was cut off is already old when it learns of it.
  if (missing_.empty() || missing_.back().index < seen.newest)
    missing_.push_back({seen.newest, state_ == State::kCutOff ? now_ : now_ + kPatience});
  while (!missing_.empty() && (missing_.front().index <= seen.applied || IsOverdue(1)))
    missing_.pop_front();
  state_ = IsOverdue(0) ? State::kBehind : State::kCurrent;
  if (contact_due_ <= now_) state_ = State::kCutOff;
  return state_;
}

const char* SuspensionReason(Readiness::State state) {
  switch (state) {
    case Readiness::State::kCutOff:
      return "the broker is cut off from the majority of the cluster, and serves no clients until "
             "it reaches the other brokers again";
    case Readiness::State::kBehind:
      return "the broker lacks newer metadata that other brokers have, and serves no clients "
             "until it has caught up";
    case Readiness::State::kCurrent:
      break;
  }
  return nullptr;
}

}  // namespace varve::server
