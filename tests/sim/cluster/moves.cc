// World's operator: partitions move to other brokers, are added, and are led by others.
#include <algorithm>

#include "tests/sim/cluster/world.h"
#include "tests/support/server/admin_calls.h"

namespace varve::clustersim {

using server::BrokerService;

void World::Operate(const Place& place) {
  if (options.node.rebalance.automatic && random->OneIn(3)) return Release(place.topic);
  switch (random->Below(6)) {
    case 0:
      return AddPartition(place.topic);
    case 1:
    case 2:
      return Transfer(place);
    default:
      return Move(place);
  }
}

std::vector<NodeId> World::AnyNodes(size_t count) {
  std::vector<NodeId> nodes = cluster.Ids();
  for (size_t i = nodes.size(); i > 1; --i) std::swap(nodes[i - 1], nodes[random->Below(i)]);
  nodes.resize(std::min(count, nodes.size()));
  return nodes;
}

void World::Move(const Place& place) {
  const size_t node = Route("");
  if (!Serves(node)) return;
  auto request = server::MoveRequestOf(place.topic, place.partition, AnyNodes(options.replicas));
  Note("move", request.replica_nodes(0));
  Call<v1::MovePartitionReply>(
      node, server::kMovePartitionCall, std::move(request),
      [this, node, place](const absl::StatusOr<v1::MovePartitionReply>& reply) {
        Note("moved", static_cast<uint64_t>(ReasonOf(reply.status())));
        Learn("", node, reply.status());
        if (!reply.ok()) return;
        ++moves;
        // Of two minds, now and then, while the first decision is being carried out.
        if (!random->OneIn(3)) return;
        executor->RunAt(Now() + static_cast<Nanos>(random->Below(kSecond)), [this, place] {
          if (working_) Move(place);
        });
      });
}

void World::Release(const std::string& topic) {
  const size_t node = Route("");
  if (!Serves(node)) return;
  Call<v1::PinPartitionsReply>(node, server::kPinCall, server::PinRequestOf(topic, true),
                               [this, node](const absl::StatusOr<v1::PinPartitionsReply>& reply) {
                                 Note("released", static_cast<uint64_t>(ReasonOf(reply.status())));
                                 Learn("", node, reply.status());
                               });
}

void World::Transfer(const Place& place) {
  const size_t node = Route(RouteOf(place));
  if (!Serves(node)) return;
  const NodeId to = AnyNodes(1).front();
  Note("transfer", to.value());
  Call<v1::TransferLeaderReply>(
      node, server::kTransferLeaderCall,
      server::TransferRequestOf(place.topic, place.partition, to),
      [this, node, place](const absl::StatusOr<v1::TransferLeaderReply>& reply) {
        Note("transferred", static_cast<uint64_t>(ReasonOf(reply.status())));
        if (!reply.ok()) Learn(RouteOf(place), node, reply.status());
      });
}

void World::TransferAny(std::string_view topic) {
  const uint32_t partitions = server::InternalTopicNamed(topic).partitions;
  Transfer({std::string(topic), PartitionId(static_cast<uint32_t>(random->Below(partitions)))});
}

// Whether one of unknown outcome is there matters to nobody: clients use those that they know.
void World::AddPartition(const std::string& topic) {
  const size_t node = Route("");
  const uint32_t wanted = topics[topic].partitions + 1;
  if (!Serves(node) || wanted > 2 * options.partitions) return;
  auto request = server::AdditionOf(topic, wanted);
  Note("add", wanted);
  Call<v1::AddPartitionsReply>(
      node, server::kAddPartitionsCall, std::move(request),
      [this, node, topic, wanted](const absl::StatusOr<v1::AddPartitionsReply>& reply) {
        Note("added", static_cast<uint64_t>(ReasonOf(reply.status())));
        Learn("", node, reply.status());
        uint32_t& known = topics[topic].partitions;
        if (reply.ok()) known = std::max(known, wanted);
      });
}

// The metadata, and one partition each of groups and transactions, on every broker: who comes back
// later finds no more than the newest of each key.
void World::CompactOwnLogs() {
  if (random->Below(30) != 0) return;
  const GroupId logs[] = {
      kMetadataGroup, server::kFirstGroupsPartition + random->Below(server::kGroupsPartitions),
      server::kFirstTransactionsPartition + random->Below(server::kTransactionsPartitions)};
  for (size_t i = 0; i < cluster.size(); ++i) {
    if (!Serves(i)) continue;
    for (const GroupId log : logs)
      cluster.node(i).broker().partitions().With(log, [](server::Partition* partition) {
        if (partition != nullptr) {
          partition->CompactNow();
        }
      });
  }
}

}  // namespace varve::clustersim
