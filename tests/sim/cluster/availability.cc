#include "tests/sim/cluster/availability.h"

#include <algorithm>
#include <memory>

#include "tests/sim/cluster/queue_worker.h"

namespace varve::clustersim {
namespace {

constexpr Nanos kServingPatience = 20 * kSecond;

// Asks the partitions that have not served yet, again and again.
class ServingProbe {
 public:
  ServingProbe(World& world, Machines& machines) : world_(world), machines_(machines) {
    for (const server::TopicRef& topic : machines.Topics()) {
      if (HasOneReplicaByChoice(world, topic->name)) continue;
      for (uint32_t p = 0; p < topic->partitions.size(); ++p)
        (*pending_)[{topic->name, PartitionId(p)}] = topic->partitions[p].group;
    }
  }

  // Returns what has not served yet.
  std::string Continue() {
    std::erase_if(*pending_,
                  [this](const auto& item) { return world_.acknowledged_at[item.first] > began_; });
    for (const auto& [place, group] : *pending_)
      if (const auto leader = machines_.LeaderOf(group)) Send(place, *leader);
    if (!pending_->empty())
      return StrCat(World::RouteOf(pending_->begin()->first), " and ", pending_->size() - 1,
                    " other partitions do not");
    if (!world_.has_queues() || BlocksPublishers()) return "";
    for (const std::string& queue : kWorkQueues)
      if (world_.confirmed_at[queue] <= began_)
        return StrCat("queue ", queue, " confirms no message");
    return "";
  }

 private:
  // Queues take no messages while less than a quarter of a small disk is free.
  bool BlocksPublishers() {
    return std::ranges::any_of(machines_.Reachable(), [this](size_t node) {
      const auto space = world_.cluster.node(node).disk().Space("data");
      return space.ok() && space->free_bytes < space->total_bytes / 4;
    });
  }

  void Send(const Place& place, size_t leader) {
    if (!server::IsInternalTopic(place.topic)) {
      world_.Learn(World::RouteOf(place), leader, absl::OkStatus());
      return world_.Produce(place);
    }
    // A leader reports the end of its log only after a read barrier.
    server::ListOffsetsRequest request;
    request.items.push_back({place.topic, place.partition, server::EndPosition{}});
    world_.Call<server::ListOffsetsReply>(
        leader, &server::BrokerService::ListOffsets, std::move(request),
        [pending = pending_, place](const absl::StatusOr<server::ListOffsetsReply>& reply) {
          if (reply.ok() && reply->results.at(0).status.ok()) pending->erase(place);
        });
  }

  World& world_;
  Machines& machines_;
  // Answers that were on their way when the probe began do not count.
  const MonoTime began_ = world_.Now() + 50 * kMillisecond;
  const std::shared_ptr<std::map<Place, GroupId>> pending_ =
      std::make_shared<std::map<Place, GroupId>>();
};

}  // namespace

bool HasOneReplicaByChoice(const World& world, const std::string& topic) {
  const auto known = world.topics.find(topic);
  return known != world.topics.end() && known->second.replicas == 1;
}

bool CheckAllServe(World& world, Machines& machines, Admin& admin, std::string_view situation) {
  ServingProbe probe(world, machines);
  return admin.Await(
             StrCat("everything serves ", situation), [&] { return probe.Continue(); },
             kServingPatience) &&
         admin.ChangeUsers();
}

VoterCensus::VoterCensus(World& world, const Machines& machines) {
  for (const size_t node : machines.Reachable()) {
    world.cluster.node(node).broker().partitions().ForEach([this](server::Partition& partition) {
      const Configuration& configuration = partition.core().log().configuration();
      if (std::ranges::count(configuration.voters, partition.self()) == 0) return;
      auto& sets = voter_sets_[partition.group()];
      const bool leads = partition.core().role() == raft::Role::kLeader;
      sets.insert(leads ? sets.begin() : sets.end(), configuration.voters);
      if (!configuration.outgoing.empty()) sets.push_back(configuration.outgoing);
    });
  }
  world.cluster.scheduler.RunFor(kMillisecond);
  for (const server::TopicRef& topic : machines.Topics())
    for (const server::PartitionPlacement& placement : topic->partitions)
      voter_sets_[placement.group].push_back(placement.goal());
}

VoterCensus::Survivors VoterCensus::Without(GroupId group, const std::set<size_t>& nodes) const {
  Survivors worst = Survivors::kMajority;
  const auto sets = voter_sets_.find(group);
  if (sets == voter_sets_.end()) return worst;
  for (const std::vector<ReplicaId>& voters : sets->second) {
    const auto left = static_cast<size_t>(std::ranges::count_if(
        voters, [&](ReplicaId voter) { return !nodes.contains(voter.node.value() - 1); }));
    if (left == 0) return Survivors::kNone;
    if (2 * left <= voters.size()) worst = Survivors::kMinority;
  }
  return worst;
}

std::vector<size_t> VoterCensus::VotersOf(GroupId group) const {
  std::vector<size_t> out;
  if (const auto sets = voter_sets_.find(group); sets != voter_sets_.end())
    for (const ReplicaId voter : sets->second.front()) out.push_back(voter.node.value() - 1);
  return out;
}

}  // namespace varve::clustersim
