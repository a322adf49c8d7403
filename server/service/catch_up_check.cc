#include "server/service/catch_up_check.h"

#include <algorithm>
#include <limits>
#include <utility>
#include <vector>

#include "server/cluster/catalogue.h"
#include "server/service/gathering.h"

namespace varve::server {
namespace {

constexpr Nanos kLeaderQuestionTimeout = 3 * kSecond;
// A busy follower is always slightly behind, so it may reach what the leader had this long ago.
constexpr Nanos kOldestCatchUpTarget = 30 * kSecond;
// A partition without a leader counts as holding an election for so long.
constexpr Nanos kElectionGrace = 4 * kSecond;

bool IsCommittedVoter(const Partition& replica) {
  const Configuration& members = replica.core().log().configuration();
  return replica.suspicion().ok() && !replica.core().configurations().uncommitted &&
         members.outgoing.empty() && std::ranges::count(members.voters, replica.self()) > 0;
}

// The metadata partition has permanent learners. Three other voters survive the next stop, and a
// learner in maintenance gets no vote while there are so many.
bool AwaitsMetadataVote(const Partition& metadata, size_t brokers) {
  if (IsCommittedVoter(metadata)) return false;
  const std::vector<ReplicaId>& voters = metadata.core().log().configuration().voters;
  return std::ranges::count(voters, metadata.self().node, &ReplicaId::node) > 0 ||
         (voters.size() == 1 ? brokers >= 3 : voters.size() < 3);
}

// A replica that has lost its data stays among the leaving ones until its successor votes.
bool IsBeingRebuilt(const PartitionPlacement& placement, NodeId node) {
  return placement.OnNode(node) != nullptr &&
         std::ranges::any_of(placement.leaving,
                             [node](const PlacedReplica& old) { return old.replica.node == node; });
}

bool HasLostItsCopy(const PartitionPlacement& placement, NodeId node, ReplicaEpoch directory) {
  const auto lost = [&](const PlacedReplica& placed) {
    return placed.replica.node == node && placed.broker_epoch < directory;
  };
  return IsBeingRebuilt(placement, node) || std::ranges::any_of(placement.replicas, lost) ||
         std::ranges::any_of(placement.leaving, lost);
}

// A placement without a leader goes on naming the replicas of former data directories.
bool HasCopyElsewhere(const PartitionPlacement& placement, NodeId self,
                      const std::map<NodeId, ReplicaEpoch>& directories) {
  const auto intact = [&](const PlacedReplica& placed) {
    const NodeId node = placed.replica.node;
    return node != self &&
           !HasLostItsCopy(placement, node,
                           directories.contains(node) ? directories.at(node) : ReplicaEpoch{});
  };
  return std::ranges::any_of(placement.replicas, intact) ||
         std::ranges::any_of(placement.leaving, intact);
}

// The replicas that a move replaces keep their votes until it ends.
bool IsTargetOfMove(const PartitionPlacement& placement, NodeId node) {
  return !placement.moved_from.empty() && std::ranges::count(placement.moved_from, node) == 0;
}

}  // namespace

void CatchUpCheck::Run(Done done) {
  if (directory_ != ReplicaEpoch{} && awaited_.empty()) return done("");
  host_.With(kMetadataGroup, [self = shared_from_this(), done = std::move(done)](Partition* log) {
    const bool first = self->directory_ == ReplicaEpoch{};
    if (log == nullptr || (first && AwaitsMetadataVote(*log, self->host_.view().brokers().size())))
      return done("the replica of the metadata does not vote yet");
    self->directory_ = log->self().epoch;
    const Configuration& members = log->core().log().configuration();
    for (const auto* ids : {&members.voters, &members.learners})
      for (const ReplicaId& id : *ids) self->directories_[id.node] = id.epoch;
    if (first) self->ListReplicas();
    self->AskLeaders(done);
  });
}

void CatchUpCheck::Close() {
  const std::lock_guard lock(mutex_);
  closed_ = true;
}

void CatchUpCheck::ListReplicas() {
  for (const TopicRef& topic : catalogue_.List("", std::numeric_limits<size_t>::max()))
    for (const PartitionPlacement& placement : topic->partitions)
      if (placement.MayBeOn(self_) && placement.replicas.size() > 1)
        awaited_.try_emplace(placement.group);
}

void CatchUpCheck::AskLeaders(Done done) {
  std::erase_if(awaited_, [](const auto& entry) { return entry.second.caught_up; });
  if (awaited_.empty()) return done("");
  std::vector<LookUpItem> items;
  items.reserve(awaited_.size());
  for (const auto& [group, awaited] : awaited_) items.push_back({group, EndPosition{}});
  const auto problems = std::make_shared<Gathering<std::string_view>>(
      items.size(), [done = std::move(done)](const std::vector<std::string_view>& all) {
        const auto first = std::ranges::find_if(all, [](auto problem) { return !problem.empty(); });
        done(first == all.end() ? "" : *first);
      });
  const auto compare = [self = shared_from_this(), items,
                        problems](const std::vector<LookUpResult>& ends) {
    const std::lock_guard lock(self->mutex_);
    for (size_t i = 0; i < items.size(); ++i) {
      if (self->closed_) {
        problems->Set(i, "the check was abandoned");
        continue;
      }
      const GroupId group = items[i].group;
      self->host_.With(group, [self, problems, i, group, end = ends[i]](Partition* replica) {
        problems->Set(i, self->ProblemOf(group, replica, end));
      });
    }
  };
  leaders_.Find(items, kLeaderQuestionTimeout, compare);
}

std::string_view CatchUpCheck::ProblemOf(GroupId group, const Partition* replica,
                                         const LookUpResult& leader) {
  Awaited& awaited = awaited_.at(group);
  const std::optional<Catalogue::GroupAt> found = catalogue_.FindPlacement(group);
  awaited.caught_up =
      !found || !found->placement().MayBeOn(self_) || IsTargetOfMove(found->placement(), self_);
  if (awaited.caught_up) return "";
  const bool lost = HasLostItsCopy(found->placement(), self_, directory_);
  const MonoTime now = clock_.Now();
  if (!leader.status.ok() && !host_.view().HasLiveLeader(group)) {
    if (lost && HasCopyElsewhere(found->placement(), self_, directories_))
      return "a replica cannot be copied, because its partition has no leader; run 'varve doctor'";
    const MonoTime since = awaited.leaderless_since.value_or(now);
    awaited.leaderless_since = since;
    return now - since < kElectionGrace ? "a partition has no leader yet" : "";
  }
  awaited.leaderless_since.reset();
  if (lost || replica == nullptr || !IsCommittedVoter(*replica)) return "a replica is being copied";
  // Clients must be able to reach a full cluster, in order to free its space.
  if (replica->core().room() != raft::Room::kFree) return "";
  awaited.caught_up = replica->serving();
  if (awaited.caught_up) return "";
  if (!leader.status.ok()) return "the leader of a partition has not told its offset";
  const Offset end = leader.bounds.high_watermark;
  const bool recent = now - awaited.asked <= kOldestCatchUpTarget;
  awaited.caught_up =
      replica->core().high_watermark() >= (recent ? awaited.target.value_or(end) : end);
  awaited.target = end;
  awaited.asked = now;
  return awaited.caught_up ? "" : "a replica is catching up";
}

}  // namespace varve::server
