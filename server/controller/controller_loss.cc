// Controller: whether others hold everything that a broker's damaged directory held.
#include <algorithm>
#include <atomic>
#include <utility>

#include "common/base/error.h"
#include "server/cluster/catalogue.h"
#include "server/controller/controller.h"

namespace varve::server {
namespace {

// As the replica here knows them. On its shard.
GroupCopies CopiesOf(const Partition& partition, NodeId without) {
  const raft::Core& core = partition.core();
  GroupCopies out;
  out.group = partition.group();
  out.epoch = partition.self().epoch;
  out.term = core.term();
  out.whole = partition.suspicion().ok() && partition.log().damaged_ranges().empty();
  const Configuration& now = core.log().configuration();
  const bool changing = core.log().configurations().uncommitted || !now.outgoing.empty();
  if (!partition.serving() || changing) return out;
  out.majority = static_cast<uint32_t>(now.voters.size() / 2 + 1);
  for (const ReplicaId& voter : now.voters) {
    const auto follower = core.followers().find(voter);
    Index durable;
    if (voter == partition.self()) {
      durable = core.durable_index();
    } else if (follower != core.followers().end()) {
      durable = follower->second.match;
    }
    if (voter.node != without && durable >= core.commit_index()) out.holders.push_back(voter);
  }
  return out;
}

}  // namespace

// Only a directory that the cluster counts with may be given up: another one was started by
// mistake.
absl::Status Controller::CheckReturn(const CheckLossRequest& request) const {
  const auto at = fold_.brokers().find(request.node);
  if (at == fold_.brokers().end())
    return MakeError(Reason::UNKNOWN_BROKER, "node ", request.node, " is no broker of the cluster");
  if (at->second.info.directory != request.directory)
    return MakeError(Reason::FOREIGN_DIRECTORY, "the cluster knows node ", request.node,
                     " with another data directory");
  if (at->second.duty == BrokerDuty::kLeft)
    return MakeError(Reason::BROKER_LEFT, "node ", request.node, " left the cluster");
  if (view_.IsLive(request.node))
    return MakeError(Reason::PEER_REFUSED, "node ", request.node, " is still believed to live");
  return absl::OkStatus();
}

std::map<GroupId, GroupCopies> Controller::GroupsOn(NodeId node) const {
  std::map<GroupId, GroupCopies> out;
  out[kMetadataGroup].group = kMetadataGroup;
  for (const TopicRef& topic : catalogue_.List("", SIZE_MAX))
    for (const PartitionPlacement& placement : topic->partitions)
      for (const auto* list : {&placement.replicas, &placement.leaving})
        for (const PlacedReplica& placed : *list)
          if (placed.replica.node == node) out[placement.group].group = placement.group;
  return out;
}

void Controller::CheckLoss(const CheckLossRequest& request, LossDone done) const {
  // Who leads the metadata and has not folded all of it may not know every group.
  const bool decides = CheckDeciding().ok() && fold_.position().applied >= metadata_.commit_index();
  if (decides) {
    if (absl::Status status = CheckReturn(request); !status.ok()) return done(std::move(status));
  }
  // Each shard writes to the items of its own groups.
  auto groups = std::make_shared<std::map<GroupId, GroupCopies>>(GroupsOn(request.node));
  auto verifying = std::make_shared<std::atomic<bool>>(false);
  host_.ForEach(
      [groups, verifying, node = request.node](Partition& partition) {
        const auto at = groups->find(partition.group());
        if (at == groups->end()) return;
        GroupCopies& copies = at->second = CopiesOf(partition, node);
        if (copies.majority == 0) return;
        // The other copies may have damage that nobody has noticed, so the leader reads its own.
        const absl::StatusOr<bool> verified = copies.whole ? partition.VerifyLog() : false;
        if (copies.whole && !verified.value_or(true)) verifying->store(true);
        if (!verified.value_or(false)) copies.majority = 0;
      },
      [groups, verifying, decides, done = std::move(done)]() mutable {
        if (verifying->load())
          return done(MakeError(Reason::UNAVAILABLE, "it is verifying its copies of the logs"));
        if (!decides) groups->at(kMetadataGroup).majority = 0;
        std::vector<GroupCopies> out;
        out.reserve(groups->size());
        for (auto& [group, copies] : *groups) out.push_back(std::move(copies));
        done(std::move(out));
      });
}

}  // namespace varve::server
